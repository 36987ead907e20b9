package weir.host.state;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.runtime.state.ttl.TtlTimeProvider;

/**
 * Deletes the expired entries of one state by scanning the store. Flink's TTL wrappers hide them
 * until then.
 *
 * <p>A pass starts at most twice per time to live. It advances with accesses to the state, faster
 * than these can add entries, and with checkpoints, so that an idle state is cleaned too.
 */
final class TtlSweep {
  private static final int ACCESSES_PER_STEP = 64;
  private static final int ENTRIES_PER_STEP = 4 * ACCESSES_PER_STEP;
  private static final int ENTRIES_PER_CHECKPOINT = 16_384;

  /** What a read of the store costs by itself, in entries. */
  private static final int ENTRIES_PER_SEEK = 16;

  private final AbstractState<?, ?, ?> state;
  private final TtlTimeProvider clock;
  private final long ttlMillis;
  private final boolean inBackground;
  private final boolean inSavepoints;
  private int accesses;
  private long passStart;

  /** Null between passes. */
  private StateScan pass;

  TtlSweep(AbstractState<?, ?, ?> state, StateTtlConfig config, TtlTimeProvider clock) {
    StateTtlConfig.CleanupStrategies strategies = config.getCleanupStrategies();
    this.state = state;
    this.clock = clock;
    this.ttlMillis = config.getTimeToLive().toMillis();
    this.inBackground =
        strategies.inRocksdbCompactFilter() || strategies.getIncrementalCleanupStrategy() != null;
    this.inSavepoints = strategies.inFullSnapshot();
    this.passStart = clock.currentTimestamp();
    // Restored entries may have expired already.
    this.pass = state.context.scan(state.cached.id);
  }

  void onAccess() {
    if (++accesses == ACCESSES_PER_STEP) {
      accesses = 0;
      advance(ENTRIES_PER_STEP);
    }
  }

  void onCheckpointComplete() {
    advance(ENTRIES_PER_CHECKPOINT);
  }

  /** Implements {@code cleanupFullSnapshot()}. */
  void beforeSavepoint() {
    if (inSavepoints) {
      state.cache.writes.flush();
      sweep(state.context.scan(state.cached.id), Long.MAX_VALUE, clock.currentTimestamp());
    }
  }

  private void advance(int entries) {
    if (!inBackground) {
      return;
    }
    long now = clock.currentTimestamp();
    if (pass == null && now - passStart > ttlMillis / 2) {
      pass = state.context.scan(state.cached.id);
      passStart = now;
    }
    if (pass != null) {
      sweep(pass, entries, now);
      pass = pass.hasNextPage() ? pass : null;
    }
  }

  private void sweep(StateScan scan, long entries, long now) {
    for (long left = entries; left > 0 && scan.hasNextPage(); ) {
      List<Page.Item> page = scan.nextPage();
      left -= ENTRIES_PER_SEEK + page.size();
      try {
        for (Page.Item stored : page) {
          state.expire(stored, lastAccess -> lastAccess <= now - ttlMillis);
        }
      } catch (IOException cause) {
        throw new UncheckedIOException("Failed to delete expired state.", cause);
      }
      state.cache.makeRoom();
    }
  }
}
