package weir.host.runtime.io;

/**
 * The bytes on a channel are a sequence of frames. A frame starts with a big-endian int, which is
 * either the length of a serialized stream element or one of these tags.
 */
final class Framing {
  /** The sender has reached the end of its input. Nothing follows the tag. */
  static final int END_OF_DATA = -1;

  /** The tag is followed by a WatermarkEvent of Flink 2. */
  static final int WATERMARK_EVENT = -2;

  /** Like {@link #END_OF_DATA}, but after a drain or a native vertex: a restore may bring more. */
  static final int CUT_SHORT = -3;

  private Framing() {}
}
