package weir.host.pojo;

import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandles;
import org.apache.flink.api.java.typeutils.runtime.FieldSerializer;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassReader;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassWriter;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Label;
import org.apache.flink.shaded.asm9.org.objectweb.asm.MethodVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Opcodes;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Type;
import org.slf4j.LoggerFactory;

/**
 * Makes Flink's {@code PojoSerializer} try a {@link CompiledPojo} first. Wrapping the serializer
 * would miss nested POJOs, and change the class that snapshots and programs rely on.
 */
public final class PojoPatch extends ClassVisitor {
  private static final String SERIALIZER =
      "org/apache/flink/api/java/typeutils/runtime/PojoSerializer";
  private static final String INPUT = "org/apache/flink/core/memory/DataInputView";
  private static final String IN = "L" + INPUT + ";";
  private static final String OUTPUT = "org/apache/flink/core/memory/DataOutputView";
  private static final String OUT = "L" + OUTPUT + ";";
  private static final String OBJECT = "Ljava/lang/Object;";
  private static final String CLASS = "Ljava/lang/Class;";
  private static final String FIELDS = "[Ljava/lang/reflect/Field;";
  private static final String SERIALIZERS =
      "[Lorg/apache/flink/api/common/typeutils/TypeSerializer;";
  private static final Type COMPILED = Type.getType(CompiledPojo.class);

  /** The name of the added field, and of the added method that fills it on first use. */
  private static final String MEMBER = "compiled";

  private PojoPatch(ClassVisitor next) {
    super(Opcodes.ASM9, next);
  }

  /** Call this once, before anything has loaded Flink's own class. */
  public static void apply() {
    Class<?> neighbor = FieldSerializer.class;
    try (InputStream original = neighbor.getResourceAsStream("PojoSerializer.class")) {
      ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
      new ClassReader(original).accept(new PojoPatch(writer), ClassReader.EXPAND_FRAMES);
      MethodHandles.privateLookupIn(neighbor, MethodHandles.lookup())
          .defineClass(writer.toByteArray());
    } catch (IOException | IllegalAccessException | LinkageError cause) {
      LoggerFactory.getLogger(PojoPatch.class)
          .warn("POJOs are serialized by reflection, which is slower.", cause);
    }
  }

  @Override
  public MethodVisitor visitMethod(
      int access, String name, String type, String signature, String[] thrown) {
    MethodVisitor code = super.visitMethod(access, name, type, signature, thrown);
    return switch (name + type) {
      case "serialize(" + OBJECT + OUT + ")V" -> new Write(code);
      case "deserialize(" + IN + ")" + OBJECT -> new Read(code);
      case "copy(" + OBJECT + ")" + OBJECT -> new Copy(code);
      default -> code;
    };
  }

  /** Adds {@code compiled() { if (compiled == null) compiled = of(clazz, fields); ... }}. */
  @Override
  public void visitEnd() {
    String type = COMPILED.getDescriptor();
    int access = Opcodes.ACC_PRIVATE | Opcodes.ACC_SYNTHETIC;
    super.visitField(access | Opcodes.ACC_TRANSIENT, MEMBER, type, null, null).visitEnd();
    MethodVisitor code = super.visitMethod(access, MEMBER, "()" + type, null, null);
    code.visitCode();
    getField(code, MEMBER, type);
    returnUnlessNull(code, new Object[] {SERIALIZER}, COMPILED.getInternalName());
    code.visitVarInsn(Opcodes.ALOAD, 0);
    getField(code, "clazz", CLASS);
    getField(code, "fields", FIELDS);
    code.visitMethodInsn(
        Opcodes.INVOKESTATIC,
        COMPILED.getInternalName(),
        "of",
        "(" + CLASS + FIELDS + ")" + type,
        false);
    code.visitInsn(Opcodes.DUP_X1);
    code.visitFieldInsn(Opcodes.PUTFIELD, SERIALIZER, MEMBER, type);
    code.visitInsn(Opcodes.ARETURN);
    code.visitMaxs(0, 0);
    code.visitEnd();
    super.visitEnd();
  }

  /** Starts with {@code if (compiled().write(fieldSerializers, value, target)) return;}. */
  private static final class Write extends MethodVisitor {
    Write(MethodVisitor code) {
      super(Opcodes.ASM9, code);
    }

    @Override
    public void visitCode() {
      mv.visitCode();
      beginCall(mv);
      mv.visitVarInsn(Opcodes.ALOAD, 2);
      endCall(mv, "write", OBJECT + OUT + ")Z");
      Label original = new Label();
      mv.visitJumpInsn(Opcodes.IFEQ, original);
      mv.visitInsn(Opcodes.RETURN);
      mv.visitLabel(original);
      Object[] variables = {SERIALIZER, "java/lang/Object", OUTPUT};
      mv.visitFrame(Opcodes.F_NEW, variables.length, variables, 0, null);
    }
  }

  /** Returns the result of {@link CompiledPojo#copy}, if it has one. */
  private static final class Copy extends MethodVisitor {
    Copy(MethodVisitor code) {
      super(Opcodes.ASM9, code);
    }

    @Override
    public void visitCode() {
      mv.visitCode();
      beginCall(mv);
      endCall(mv, "copy", OBJECT + ")" + OBJECT);
      returnUnlessNull(mv, new Object[] {SERIALIZER, "java/lang/Object"}, "java/lang/Object");
    }
  }

  /** Returns the result of {@link CompiledPojo#read}, if it has one. */
  private static final class Read extends MethodVisitor {
    private boolean inserted;

    Read(MethodVisitor code) {
      super(Opcodes.ASM9, code);
    }

    /** The method starts by storing the first byte in a variable. */
    @Override
    public void visitVarInsn(int opcode, int variable) {
      mv.visitVarInsn(opcode, variable);
      if (opcode == Opcodes.ISTORE && !inserted) {
        inserted = true;
        beginCall(mv);
        mv.visitVarInsn(Opcodes.ILOAD, variable);
        endCall(mv, "read", IN + "I)" + OBJECT);
        returnUnlessNull(mv, new Object[] {SERIALIZER, INPUT, Opcodes.INTEGER}, "java/lang/Object");
      }
    }
  }

  /** Pushes {@code compiled()}, the fields' serializers and the method's first argument. */
  private static void beginCall(MethodVisitor code) {
    code.visitVarInsn(Opcodes.ALOAD, 0);
    code.visitMethodInsn(
        Opcodes.INVOKESPECIAL, SERIALIZER, MEMBER, Type.getMethodDescriptor(COMPILED), false);
    getField(code, "fieldSerializers", SERIALIZERS);
    code.visitVarInsn(Opcodes.ALOAD, 1);
  }

  private static void endCall(MethodVisitor code, String method, String restOfType) {
    String type = "(" + SERIALIZERS + restOfType;
    code.visitMethodInsn(Opcodes.INVOKEVIRTUAL, COMPILED.getInternalName(), method, type, false);
  }

  private static void getField(MethodVisitor code, String name, String type) {
    code.visitVarInsn(Opcodes.ALOAD, 0);
    code.visitFieldInsn(Opcodes.GETFIELD, SERIALIZER, name, type);
  }

  /** Returns the only value on the stack, or drops it if it is null. */
  private static void returnUnlessNull(MethodVisitor code, Object[] variables, String valueType) {
    Label isNull = new Label();
    code.visitInsn(Opcodes.DUP);
    code.visitJumpInsn(Opcodes.IFNULL, isNull);
    code.visitInsn(Opcodes.ARETURN);
    code.visitLabel(isNull);
    code.visitFrame(Opcodes.F_NEW, variables.length, variables, 1, new Object[] {valueType});
    code.visitInsn(Opcodes.POP);
  }
}
