use arrow::datatypes::DataType;
use weir_dataflow::testing::schema;

use super::*;

#[test]
fn rows_of_any_columns_survive() {
    let schema = schema(&[
        ("a", DataType::Utf8),
        ("k", DataType::Int64),
        ("b", DataType::Boolean),
    ]);
    let rows = weir_dataflow::testing::batch(&schema, "x 1 true\nnull 2 null").unwrap();
    for key in [vec![1], vec![], vec![2, 0, 1]] {
        let codec =
            RowCodec::new(&tables::Rows::new(Shape::Value, &schema, &key).unwrap()).unwrap();
        let (keys, mut rest) = (
            codec.key().encode_batch(rows.data()).unwrap(),
            EncodedKeys::default(),
        );
        codec.encode(rows.data(), &mut rest).unwrap();
        let (keys, rest): (Vec<_>, Vec<_>) = (keys.iter().collect(), rest.iter().collect());
        let columns = codec.decode(&keys, &rest).unwrap();
        assert_eq!(&rows_of(&schema, columns, 2).unwrap(), rows.data());
    }
}
