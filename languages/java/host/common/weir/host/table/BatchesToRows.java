package weir.host.table;

import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import weir.host.arrow.ArrowReader;

/** Emits the rows of Arrow batches. Each is a new object, so a sink may keep it. */
final class BatchesToRows extends AbstractStreamOperator<RowData>
    implements OneInputStreamOperator<byte[], RowData> {
  private static final long serialVersionUID = 1L;

  private final RowType type;
  private transient ArrowReader batch;

  BatchesToRows(RowType type) {
    this.type = type;
  }

  @Override
  public void open() throws Exception {
    super.open();
    batch = new ArrowReader(type, true);
  }

  @Override
  public void processElement(StreamRecord<byte[]> element) {
    int rows = batch.load(element.getValue());
    for (int row = 0; row < rows; row++) {
      output.collect(new StreamRecord<>(batch.row(row)));
    }
  }
}
