package weir.host.pojo;

import java.lang.constant.ConstantDescs;
import java.lang.invoke.MethodHandles;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataInputView;
import org.apache.flink.core.memory.DataOutputView;

/**
 * Is loaded as a hidden class once for each field. In each copy, the link is a constant and the
 * calls see one serializer, so the JIT compiler inlines both and removes the boxing.
 */
final class FieldTemplate extends FieldChain {
  private static final Link LINK;

  static {
    try {
      LINK =
          MethodHandles.classData(MethodHandles.lookup(), ConstantDescs.DEFAULT_NAME, Link.class);
    } catch (IllegalAccessException cause) {
      throw new IllegalStateException("A class cannot read its own class data.", cause);
    }
  }

  @Override
  void write(Object pojo, TypeSerializer<Object>[] serializers, DataOutputView out)
      throws Throwable {
    if (LINK.previous() != null) {
      LINK.previous().write(pojo, serializers, out);
    }
    Object value = LINK.getter().invokeExact(pojo);
    out.writeBoolean(value == null);
    if (value != null) {
      serializers[LINK.index()].serialize(value, out);
    }
  }

  @Override
  Object read(TypeSerializer<Object>[] serializers, DataInputView in) throws Throwable {
    Object target =
        LINK.previous() == null
            ? (Object) LINK.start().invokeExact()
            : LINK.previous().read(serializers, in);
    return set(target, in.readBoolean() ? null : serializers[LINK.index()].deserialize(in));
  }

  @Override
  Object copy(Object pojo, TypeSerializer<Object>[] serializers) throws Throwable {
    Object target =
        LINK.previous() == null
            ? (Object) LINK.start().invokeExact()
            : LINK.previous().copy(pojo, serializers);
    Object value = LINK.getter().invokeExact(pojo);
    return set(target, value == null ? null : serializers[LINK.index()].copy(value));
  }

  private static Object set(Object target, Object value) throws Throwable {
    if (value == null) {
      LINK.checkNullable();
    }
    LINK.setter().invokeExact(target, value);
    return LINK.finish().invokeExact(target);
  }
}
