package weir.host.function;

import java.util.List;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import weir.host.arrow.ArrowReader;
import weir.host.arrow.ArrowWriter;
import weir.host.arrow.ValueException;

/** Gives one column per call, and one row per input row. */
final class ScalarEvaluation implements Evaluation {
  private final Call[] calls;
  private final FailedRows failed;
  private final ArrowWriter output;
  private final GenericRowData results;
  private final GenericRowData nulls;

  ScalarEvaluation(List<Call> calls, FailedRows failed) {
    this.calls = calls.toArray(Call[]::new);
    this.failed = failed;
    LogicalType[] types =
        calls.stream().map(call -> call.spec.result()).toArray(LogicalType[]::new);
    output = new ArrowWriter(RowType.of(types), false);
    results = new GenericRowData(types.length);
    nulls = new GenericRowData(types.length);
  }

  @Override
  public void evaluate(ArrowReader input, int row) {
    for (int i = 0; i < calls.length; i++) {
      try {
        results.setField(i, calls[i].appliesTo(input, row) ? result(calls[i], input, row) : null);
      } catch (Throwable thrown) {
        failed.add(row, calls[i].spec.name(), thrown);
        output.write(nulls);
        return;
      }
    }
    try {
      output.write(results);
    } catch (ValueException invalid) {
      throw calls[invalid.column()].returned(invalid.problem());
    }
  }

  private static Object result(Call call, ArrowReader input, int row) throws Throwable {
    Object result = call.toInternal(call.invoke(input, row));
    if (result == null && !call.signature.result().getLogicalType().isNullable()) {
      throw call.returned("a NULL for the type " + call.signature.result());
    }
    return result;
  }

  @Override
  public byte[] finish() {
    return failed.finish(output);
  }
}
