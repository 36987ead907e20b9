package weir.host.state;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.lang.ref.WeakReference;
import java.lang.reflect.Field;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Supplier;
import org.apache.flink.api.common.serialization.SerializerConfigImpl;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.TemporaryClassLoaderContext;
import org.junit.jupiter.api.Test;
import weir.host.pojo.CompiledPojo;
import weir.host.state.PojoSamples.Order;

/** Tests the {@code PojoSerializer} that {@link RunSuites} has patched. */
class PojoTest {
  /** Notes whether compiled code has created it. */
  public static class Probe {
    public int value;
    final transient boolean compiled =
        StackWalker.getInstance()
            .walk(frames ->
                frames.anyMatch(
                    frame -> frame.getClassName().equals(CompiledPojo.class.getName())));
  }

  public record Checked(Probe probe) {}

  @Test
  void bytesAndValuesEqualThoseOfFlink() throws Exception {
    try (URLClassLoader flink = unpatched()) {
      TemporaryClassLoaderContext context = TemporaryClassLoaderContext.of(flink);
      Object expected;
      try (context) {
        Class<?> samples = flink.loadClass(PojoSamples.class.getName());
        expected = ((Supplier<?>) samples.getConstructor().newInstance()).get();
      }
      assertEquals(expected, new PojoSamples().get());
    }
  }

  @Test
  void classesAndRecordsAreCompiledAlsoAfterJavaSerialization() throws Exception {
    TypeSerializer<Checked> used = serializer(Checked.class);
    Checked value = new Checked(new Probe());
    assertTrue(used.copy(value).probe().compiled);

    TypeSerializer<Checked> clone = InstantiationUtil.clone(used);
    DataOutputSerializer out = new DataOutputSerializer(16);
    clone.serialize(value, out);
    assertTrue(
        clone.deserialize(new DataInputDeserializer(out.getCopyOfBuffer())).probe().compiled);
  }

  @Test
  void bothClassesAndRecordsAreWrittenByCompiledCode() throws Throwable {
    Field[] value = {Probe.class.getField("value")};
    Field[] probe = {Checked.class.getDeclaredField("probe")};
    probe[0].setAccessible(true);
    DataOutputSerializer out = new DataOutputSerializer(16);
    assertTrue(CompiledPojo.of(Probe.class, value).write(integers(), new Probe(), out));
    assertTrue(CompiledPojo.of(Checked.class, probe).write(null, new Checked(null), out));
  }

  @Test
  void aStoredNullNamesItsPrimitiveField() {
    DataInputDeserializer in = new DataInputDeserializer(new byte[] {2, 1});
    TypeSerializer<Probe> serializer = serializer(Probe.class);
    Exception error =
        assertThrows(IllegalArgumentException.class, () -> serializer.deserialize(in));
    assertTrue(error.getMessage().contains("Probe.value"), error.getMessage());
  }

  @Test
  void aCopySharesNothingThatIsMutable() {
    Order order = PojoSamples.order();
    Order copy = serializer(Order.class).copy(order);
    assertNotSame(order.pair.f1, copy.pair.f1);
    assertNotSame(order.price.digits(), copy.price.digits());
  }

  @Test
  void aRemovedFieldIsLeftToFlink() throws Throwable {
    Field[] fields = {null, Probe.class.getField("value")};
    assertNull(CompiledPojo.of(Probe.class, fields).read(null, null, 2));
  }

  @Test
  void aProgramsClassesCanBeUnloaded() throws Exception {
    WeakReference<ClassLoader> loader = compileInOwnLoader();
    for (int attempt = 0; attempt < 10 && !loader.refersTo(null); attempt++) {
      System.gc();
    }
    assertNull(loader.get());
  }

  private static WeakReference<ClassLoader> compileInOwnLoader() throws Exception {
    try (URLClassLoader loader = unpatched()) {
      Class<?> type = loader.loadClass(Probe.class.getName());
      Field field = type.getField("value");
      field.setAccessible(true);
      CompiledPojo.of(type, new Field[] {field});
      return new WeakReference<>(loader);
    }
  }

  @SuppressWarnings("unchecked")
  private static TypeSerializer<Object>[] integers() {
    return (TypeSerializer<Object>[]) new TypeSerializer<?>[] {serializer(Integer.class)};
  }

  private static <T> TypeSerializer<T> serializer(Class<T> type) {
    return TypeInformation.of(type).createSerializer(new SerializerConfigImpl());
  }

  /** Loads the whole class path again. */
  private static URLClassLoader unpatched() throws Exception {
    List<URL> urls = new ArrayList<>();
    for (String entry : System.getProperty("java.class.path").split(File.pathSeparator)) {
      urls.add(Path.of(entry).toUri().toURL());
    }
    return new URLClassLoader(urls.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
  }
}
