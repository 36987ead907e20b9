package weir.host.function;

import java.util.List;
import java.util.stream.Stream;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.utils.JoinedRowData;
import org.apache.flink.table.functions.TableFunction;
import org.apache.flink.table.types.logical.IntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.util.Collector;
import weir.host.arrow.ArrowReader;
import weir.host.arrow.ArrowWriter;
import weir.host.arrow.ValueException;

/**
 * Gives the number of the input row and the function's columns, in parts of bounded size.
 *
 * <p>A part ends only after a result. An outer join would take a failed row at the end of a part
 * for a row without results.
 */
final class TableEvaluation implements Evaluation, Collector<Object> {
  private static final int PART_ROWS = 4096;
  private static final int PART_BYTES = 4 << 20;
  private static final int MAX_HELD_BYTES = 32 << 20;

  private final Call call;
  private final FailedRows failed;
  private final Channel channel;
  private final Progress progress;
  private final ArrowWriter output;
  private final boolean returnsRows;
  private final List<LogicalType> types;
  private final GenericRowData origin = new GenericRowData(1);
  private final JoinedRowData joined = new JoinedRowData();

  /** Where the results of the current input row begin. */
  private int start;

  /** A dead letter must have no output, so a row's first results are held back. */
  private boolean isHeld;

  private boolean isEvaluating;

  /** The function may catch what {@link #collect} throws. */
  private RuntimeException collectFailure;

  private TableEvaluation(Call call, FailedRows failed, Channel channel, Progress progress) {
    this.call = call;
    this.failed = failed;
    this.channel = channel;
    this.progress = progress;
    returnsRows = call.signature.returnsRows();
    types = call.signature.resultType().getChildren();
    Stream<LogicalType> columns =
        Stream.concat(Stream.of(new IntType()), call.spec.result().getChildren().stream());
    output = ArrowWriter.withRowNumbers(RowType.of(columns.toArray(LogicalType[]::new)));
  }

  @SuppressWarnings("unchecked")
  static TableEvaluation attach(Call call, FailedRows failed, Channel channel, Progress progress) {
    var evaluation = new TableEvaluation(call, failed, channel, progress);
    ((TableFunction<Object>) call.function).setCollector(evaluation);
    return evaluation;
  }

  @Override
  public void evaluate(ArrowReader input, int row) {
    if (!call.appliesTo(input, row)) {
      return;
    }
    origin.setField(0, row);
    start = output.rows();
    isHeld = failed.isEnabled();
    Throwable thrown = null;
    isEvaluating = true;
    try {
      call.invoke(input, row);
    } catch (Throwable caught) {
      thrown = caught;
    }
    isEvaluating = false;
    if (collectFailure instanceof ArithmeticException) {
      thrown = collectFailure;
      collectFailure = null;
    } else if (collectFailure != null) {
      throw collectFailure;
    }
    if (thrown == null) {
      sendIfFull();
    } else if (isHeld) {
      output.truncate(start);
      failed.add(row, call.spec.name(), thrown);
    } else {
      throw Failure.raised(call.spec.name(), thrown);
    }
  }

  @Override
  public void collect(Object result) {
    try {
      if (!isEvaluating) {
        throw Failure.fatal(call.spec.name(), "called collect() outside of eval()");
      }
      Object value = call.toInternal(result);
      // As in Flink, a null row is skipped, but a null atomic value is a result.
      if (!returnsRows) {
        write(GenericRowData.of(value));
      } else if (value instanceof RowData row && row.getArity() >= types.size()) {
        write(row);
      } else if (value != null) {
        throw call.returned("a value that is not of type " + call.signature.result());
      }
    } catch (RuntimeException failure) {
      collectFailure = failure;
      throw failure;
    }
  }

  private void write(RowData row) {
    for (int i = 0; i < types.size(); i++) {
      if (!types.get(i).isNullable() && row.isNullAt(i)) {
        throw call.returned("a NULL for the type " + types.get(i));
      }
    }
    try {
      output.write(joined.replace(origin, row));
    } catch (ValueException invalid) {
      throw call.returned(invalid.problem());
    }
    progress.advance();
    isHeld = isHeld && output.rows() - start < PART_ROWS && output.bytes() < MAX_HELD_BYTES;
    if (!isHeld) {
      sendIfFull();
    }
  }

  private void sendIfFull() {
    if (output.rows() >= PART_ROWS || output.bytes() >= PART_BYTES) {
      channel.send(Channel.PART, finish());
    }
  }

  @Override
  public byte[] finish() {
    return failed.finish(output);
  }

  @Override
  public void close() {}
}
