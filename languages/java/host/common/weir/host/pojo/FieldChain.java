package weir.host.pojo;

import java.lang.invoke.MethodHandle;
import java.lang.reflect.Field;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataInputView;
import org.apache.flink.core.memory.DataOutputView;

/** Handles one field of a POJO after all fields before it. Each field has one serializer. */
abstract class FieldChain {
  /**
   * What distinguishes one field from another. Values are boxed, and all objects have the type
   * {@code Object}.
   *
   * @param previous null for the first field
   * @param start creates what the setters fill: the POJO, or the arguments of a record
   * @param finish is applied to that after this field is set
   */
  record Link(
      FieldChain previous,
      int index,
      Field field,
      MethodHandle getter,
      MethodHandle setter,
      MethodHandle start,
      MethodHandle finish) {
    void checkNullable() {
      if (field.getType().isPrimitive()) {
        throw new IllegalArgumentException(
            "The stored value of " + field + " is null. Declare the field with a boxed type.");
      }
    }
  }

  abstract void write(Object pojo, TypeSerializer<Object>[] serializers, DataOutputView out)
      throws Throwable;

  abstract Object read(TypeSerializer<Object>[] serializers, DataInputView in) throws Throwable;

  abstract Object copy(Object pojo, TypeSerializer<Object>[] serializers) throws Throwable;
}
