package weir.host.state;

import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.flink.api.common.typeutils.CompositeTypeSerializerSnapshot;
import org.apache.flink.api.common.typeutils.TypeSerializerSnapshot;
import org.apache.flink.api.java.typeutils.runtime.PojoSerializerSnapshot;
import org.apache.flink.api.java.typeutils.runtime.kryo.KryoSerializerSnapshot;
import org.apache.flink.runtime.state.ttl.TtlStateFactory;
import org.apache.flink.util.LinkedOptionalMap;

/** Names the types behind serializer snapshots, for error messages. */
final class StateTypes {
  private StateTypes() {}

  /** For example, {@code Map<String, shop.Order with TTL>}. */
  static String name(TypeSerializerSnapshot<?> snapshot) {
    if (snapshot instanceof TtlStateFactory.TtlSerializerSnapshot<?> ttl) {
      return name(ttl.getNestedSerializerSnapshots()[1]) + " with TTL";
    }
    if (snapshot instanceof PojoSerializerSnapshot<?>
        && data(snapshot, "getPojoClass") instanceof Class<?> type) {
      return type.getName();
    }
    if (snapshot instanceof KryoSerializerSnapshot<?>
        && data(snapshot, "getTypeClass") instanceof Class<?> type) {
      return type.getName() + " with Kryo";
    }
    String name = snapshot.getClass().getName().replaceAll(".*\\.|(Serializer|Snapshot).*", "");
    if (snapshot instanceof CompositeTypeSerializerSnapshot<?, ?> composite) {
      return Arrays.stream(composite.getNestedSerializerSnapshots())
          .map(StateTypes::name)
          .collect(Collectors.joining(", ", name + "<", ">"));
    }
    return name.isEmpty() ? snapshot.getClass().getName() : name;
  }

  /** A sentence, with a leading space, for each POJO field that has changed its type. */
  static String changedFields(TypeSerializerSnapshot<?> stored, TypeSerializerSnapshot<?> current) {
    Map<String, String> before = new LinkedHashMap<>();
    Map<String, String> after = new LinkedHashMap<>();
    collectFields(stored, before);
    collectFields(current, after);
    return before.keySet().stream()
        .filter(field -> after.containsKey(field) && !after.get(field).equals(before.get(field)))
        .map(it ->
            " The field %s has changed from %s to %s.".formatted(it, before.get(it), after.get(it)))
        .collect(Collectors.joining());
  }

  private static void collectFields(TypeSerializerSnapshot<?> snapshot, Map<String, String> types) {
    if (snapshot instanceof CompositeTypeSerializerSnapshot<?, ?> composite) {
      for (TypeSerializerSnapshot<?> nested : composite.getNestedSerializerSnapshots()) {
        collectFields(nested, types);
      }
    } else if (snapshot instanceof PojoSerializerSnapshot<?>
        && data(snapshot, "getFieldSerializerSnapshots")
            instanceof LinkedOptionalMap<?, ?> fields) {
      fields.forEach((fieldName, field, value) -> {
        if (value instanceof TypeSerializerSnapshot<?> nested) {
          types.put(name(snapshot) + "." + fieldName, name(nested));
          collectFields(nested, types);
        }
      });
    }
  }

  /** Flink has no public accessors for these. Returns null if the getter is unavailable. */
  private static Object data(TypeSerializerSnapshot<?> snapshot, String getter) {
    try {
      Object data = FieldUtils.readField(snapshot, "snapshotData", true);
      return MethodUtils.invokeMethod(data, true, getter);
    } catch (ReflectiveOperationException | RuntimeException unavailable) {
      return null;
    }
  }
}
