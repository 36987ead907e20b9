package weir.host.function;

import weir.host.arrow.ArrowReader;

/** Computes the response to a batch, row by row. */
interface Evaluation {
  void evaluate(ArrowReader input, int row);

  /** Returns what has not been sent yet. */
  byte[] finish();
}
