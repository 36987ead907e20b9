//! Calls scalar functions.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::Schema;
use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::Expr;
use datafusion_expr::execution_props::ExecutionProps;
use datafusion_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion_physical_expr::create_physical_expr;
use weir_expr::coerce::Coercer;
use weir_expr::{eval, functions};

pub fn text(value: &str) -> ScalarValue {
    ScalarValue::Utf8(Some(value.to_owned()))
}

/// Evaluates a function of literals. The planner and the function may reject them.
pub fn call(name: &str, arguments: &[ScalarValue]) {
    let literals = arguments
        .iter()
        .map(|value| Expr::Literal(value.clone(), None));
    let call = functions::lookup(name)
        .expect("the function exists")
        .call(literals.collect());
    let schema = DFSchema::empty();
    let Ok(call) = Coercer::default().expr(call, &schema) else {
        return;
    };
    let context = PhysicalPlanningContext::default();
    let physical = create_physical_expr(&call, &schema, &ExecutionProps::new(), &context)
        .expect("a coerced call compiles");
    let one_row = RecordBatchOptions::new().with_row_count(Some(1));
    let batch = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one_row)
        .expect("a batch needs no columns");
    if let Ok(result) = eval::evaluate(physical.as_ref(), &batch) {
        assert_eq!(result.len(), 1);
        result
            .to_data()
            .validate_full()
            .expect("the result is valid");
    }
}
