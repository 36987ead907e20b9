package weir.host.runtime.protocol;

import org.apache.flink.runtime.throwable.ThrowableAnnotation;
import org.apache.flink.runtime.throwable.ThrowableType;

/** A program uses a feature of Flink that Weir does not have. The job is not restarted. */
@ThrowableAnnotation(ThrowableType.NonRecoverableError)
public final class UnsupportedFeatureException extends UnsupportedOperationException {
  private static final long serialVersionUID = 1L;

  public UnsupportedFeatureException(String feature, String operator, String advice) {
    super("Weir does not support %s, which '%s' uses. %s".formatted(feature, operator, advice));
  }
}
