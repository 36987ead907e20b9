package weir.host.pojo;

import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.lang.reflect.RecordComponent;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataInputView;
import org.apache.flink.core.memory.DataOutputView;
import org.slf4j.LoggerFactory;

/**
 * Writes, reads and copies the instances of one class without reflection, in the format of Flink's
 * {@code PojoSerializer}. Flink's own code handles null, the header of a subclass, the methods that
 * reuse an object, and schemas with removed fields or added record components. Thread-safe.
 */
public final class CompiledPojo {
  /** The first byte of an instance that is neither null nor of a subclass. */
  private static final int NO_SUBCLASS = 2;

  private static final CompiledPojo NONE = new CompiledPojo(null, null);
  private static final MethodHandles.Lookup LOOKUP = MethodHandles.lookup();
  private static final MethodType GETTER = MethodType.genericMethodType(1);
  private static final MethodType SETTER =
      MethodType.methodType(void.class, Object.class, Object.class);

  /** The entries belong to their class, so they do not keep a program's class loader alive. */
  private static final ClassValue<Map<List<Field>, CompiledPojo>> CACHE =
      new ClassValue<>() {
        @Override
        protected Map<List<Field>, CompiledPojo> computeValue(Class<?> type) {
          return new ConcurrentHashMap<>();
        }
      };

  private final Class<?> type;
  private final FieldChain fields;

  private CompiledPojo(Class<?> type, FieldChain fields) {
    this.type = type;
    this.fields = fields;
  }

  /** The fields are accessible. One that has been removed from the class is null. */
  public static CompiledPojo of(Class<?> type, Field[] fields) {
    if (fields.length == 0
        || Arrays.asList(fields).contains(null)
        || Modifier.isAbstract(type.getModifiers())
        || (type.isRecord() && type.getRecordComponents().length != fields.length)) {
      return NONE;
    }
    return CACHE.get(type).computeIfAbsent(List.of(fields), key -> compile(type, key));
  }

  /** Returns false if the value is left to Flink. */
  public boolean write(TypeSerializer<Object>[] serializers, Object value, DataOutputView out)
      throws Throwable {
    if (!handles(value)) {
      return false;
    }
    out.writeByte(NO_SUBCLASS);
    fields.write(value, serializers, out);
    return true;
  }

  /** Reads what follows the first byte. Returns null if that is left to Flink. */
  public Object read(TypeSerializer<Object>[] serializers, DataInputView in, int firstByte)
      throws Throwable {
    return firstByte == NO_SUBCLASS && fields != null ? fields.read(serializers, in) : null;
  }

  /** Returns null if the value is left to Flink. */
  public Object copy(TypeSerializer<Object>[] serializers, Object value) throws Throwable {
    return handles(value) ? fields.copy(value, serializers) : null;
  }

  private boolean handles(Object value) {
    return value != null && value.getClass() == type;
  }

  private static CompiledPojo compile(Class<?> type, List<Field> fields) {
    try (InputStream file = FieldTemplate.class.getResourceAsStream("FieldTemplate.class")) {
      byte[] template = file.readAllBytes();
      MethodHandle start = start(type).asType(MethodType.genericMethodType(0));
      FieldChain chain = null;
      for (int index = 0; index < fields.size(); index++) {
        Field field = fields.get(index);
        MethodHandle getter = LOOKUP.unreflectGetter(field).asType(GETTER);
        MethodHandle setter = setter(type, field).asType(SETTER);
        MethodHandle finish =
            type.isRecord() && index == fields.size() - 1
                ? constructor(type).asSpreader(Object[].class, fields.size()).asType(GETTER)
                : MethodHandles.identity(Object.class);
        var link = new FieldChain.Link(chain, index, field, getter, setter, start, finish);
        Class<?> copy = LOOKUP.defineHiddenClassWithClassData(template, link, true).lookupClass();
        chain = (FieldChain) copy.getDeclaredConstructor().newInstance();
      }
      return new CompiledPojo(type, chain);
    } catch (IOException | ReflectiveOperationException | RuntimeException cause) {
      // For example, a subclass has no default constructor. Flink can still write its instances.
      LoggerFactory.getLogger(CompiledPojo.class).debug("{} needs reflection", type, cause);
      return NONE;
    }
  }

  private static MethodHandle start(Class<?> type) throws ReflectiveOperationException {
    return type.isRecord()
        ? MethodHandles.insertArguments(
            MethodHandles.arrayConstructor(Object[].class), 0, type.getRecordComponents().length)
        : constructor(type);
  }

  private static MethodHandle setter(Class<?> type, Field field) throws IllegalAccessException {
    if (!type.isRecord()) {
      return LOOKUP.unreflectSetter(field);
    }
    int position = components(type).map(RecordComponent::getName).toList().indexOf(field.getName());
    return MethodHandles.insertArguments(
        MethodHandles.arrayElementSetter(Object[].class), 1, position);
  }

  /** The canonical constructor of a record, or else the default constructor. */
  private static MethodHandle constructor(Class<?> type) throws ReflectiveOperationException {
    Class<?>[] parameters = components(type).map(RecordComponent::getType).toArray(Class<?>[]::new);
    Constructor<?> constructor = type.getDeclaredConstructor(parameters);
    constructor.setAccessible(true);
    return LOOKUP.unreflectConstructor(constructor).asFixedArity();
  }

  private static Stream<RecordComponent> components(Class<?> type) {
    return type.isRecord() ? Arrays.stream(type.getRecordComponents()) : Stream.empty();
  }
}
