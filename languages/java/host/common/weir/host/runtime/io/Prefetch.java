package weir.host.runtime.io;

import java.util.Collection;
import java.util.function.Supplier;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.streaming.runtime.streamrecord.StreamElement;
import weir.host.state.KeyPrefetcher;

/** Loads the state of upcoming records in one call, while the state cache is missing. */
public record Prefetch(Supplier<KeyPrefetcher> backend, KeySelector<Object, ?> keySelector) {
  /** For an input without keys. */
  public static final Prefetch NONE = new Prefetch(() -> null, null);

  boolean isWanted() {
    KeyPrefetcher prefetcher = backend.get();
    return prefetcher != null && prefetcher.wanted();
  }

  void load(Collection<StreamElement> elements) throws Exception {
    KeyPrefetcher prefetcher = backend.get();
    for (StreamElement element : elements) {
      Object key = element.isRecord() ? keySelector.getKey(element.asRecord().getValue()) : null;
      if (key != null) {
        prefetcher.add(key);
      }
    }
    prefetcher.fetch();
  }
}
