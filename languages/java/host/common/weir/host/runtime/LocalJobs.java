package weir.host.runtime;

import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Connects a job with its main() when both run in one JVM, as with {@code weir job run --local}.
 * They then share classes and static fields, as they do on Flink's MiniCluster.
 */
public final class LocalJobs {
  private static final Map<ByteBuffer, Loan> LOANS = new ConcurrentHashMap<>();

  private LocalJobs() {}

  /** A class loader that is lent to the jobs with a certain plan, and their failures. */
  public static final class Loan implements AutoCloseable {
    private final ByteBuffer key;
    private final ClassLoader loader;
    private final Map<String, Throwable> failures = new ConcurrentHashMap<>();
    private int holders;

    private Loan(ByteBuffer key, ClassLoader loader) {
      this.key = key;
      this.loader = loader;
    }

    /** The exception that ended the job's latest failed attempt, if it came from this JVM. */
    public Optional<Throwable> failure(String weirJobId) {
      return Optional.ofNullable(failures.get(weirJobId));
    }

    /** Call this once, when the job has ended. */
    @Override
    public void close() {
      LOANS.computeIfPresent(key, (ignored, loan) -> --loan.holders == 0 ? null : loan);
    }

    public ClassLoader loader() {
      return loader;
    }

    /** A new attempt begins, which may fail for a reason outside the JVM. */
    public Optional<Throwable> takeFailure(String weirJobId) {
      return Optional.ofNullable(failures.remove(weirJobId));
    }

    public void recordFailure(String weirJobId, Throwable cause) {
      failures.put(weirJobId, cause);
    }
  }

  /** Call this before submitting the plan. */
  public static Loan lend(byte[] plan, ClassLoader loader) {
    return LOANS.compute(
        key(plan),
        (key, existing) -> {
          Loan loan = existing == null ? new Loan(key, loader) : existing;
          loan.holders++;
          return loan;
        });
  }

  public static Optional<Loan> find(byte[] plan) {
    return LOANS.isEmpty() ? Optional.empty() : Optional.ofNullable(LOANS.get(key(plan)));
  }

  private static ByteBuffer key(byte[] plan) {
    try {
      return ByteBuffer.wrap(MessageDigest.getInstance("SHA-256").digest(plan));
    } catch (NoSuchAlgorithmException cause) {
      throw new IllegalStateException("Every JVM has SHA-256", cause);
    }
  }
}
