package weir.host.library;

import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandles;
import java.nio.ByteBuffer;
import javax.security.auth.Destroyable;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassReader;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassWriter;
import org.apache.flink.shaded.asm9.org.objectweb.asm.MethodVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Opcodes;
import org.slf4j.LoggerFactory;

/**
 * Makes {@code Subject.getSubject} return {@code Subject.current()}, its replacement.
 *
 * <p>Since Java 24, the method always throws. Flink's S3 file system, Hadoop before 3.4.3 and the
 * SASL logins of Kafka before 3.9.1 call it, also from shaded copies in a program's jar.
 */
public final class SubjectLookup {
  private static final String SUBJECT = "javax/security/auth/Subject";
  private static final int VERSION_OFFSET = 6;

  private SubjectLookup() {}

  /** Call this once, before anything has loaded the JDK's own class. */
  public static void restore() {
    if (Runtime.version().feature() < 24) {
      return;
    }
    JdkPackages.openAll();
    try (InputStream original = Object.class.getModule().getResourceAsStream(SUBJECT + ".class")) {
      MethodHandles.privateLookupIn(Destroyable.class, MethodHandles.lookup())
          .defineClass(patch(original.readAllBytes()));
    } catch (IOException | IllegalAccessException | LinkageError cause) {
      LoggerFactory.getLogger(SubjectLookup.class)
          .warn(
              "Flink's S3 file system and older Hadoop and Kafka clients cannot log in on this JVM."
                  + " Remove agents and AOT caches from java.options, or set java.home to Java 17"
                  + " or 21.",
              cause);
    }
  }

  private static byte[] patch(byte[] original) {
    // ASM refuses a version that is newer than itself.
    short version = ByteBuffer.wrap(original).getShort(VERSION_OFFSET);
    ClassReader reader = new ClassReader(withVersion(original, (short) Opcodes.V17));
    ClassWriter writer = new ClassWriter(reader, 0);
    ClassVisitor visitor =
        new ClassVisitor(Opcodes.ASM9, writer) {
          @Override
          public MethodVisitor visitMethod(
              int access, String name, String type, String signature, String[] thrown) {
            MethodVisitor code = super.visitMethod(access, name, type, signature, thrown);
            if (!name.equals("getSubject")) {
              return code;
            }
            code.visitCode();
            code.visitMethodInsn(
                Opcodes.INVOKESTATIC, SUBJECT, "current", "()L" + SUBJECT + ";", false);
            code.visitInsn(Opcodes.ARETURN);
            code.visitMaxs(1, 1);
            code.visitEnd();
            return null;
          }
        };
    reader.accept(visitor, 0);
    return withVersion(writer.toByteArray(), version);
  }

  private static byte[] withVersion(byte[] classFile, short version) {
    return ByteBuffer.wrap(classFile).putShort(VERSION_OFFSET, version).array();
  }
}
