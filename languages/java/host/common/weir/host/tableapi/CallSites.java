package weir.host.tableapi;

import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandles;
import java.util.List;
import java.util.Set;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassReader;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassWriter;
import org.apache.flink.shaded.asm9.org.objectweb.asm.MethodVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Opcodes;
import org.apache.flink.table.api.internal.TableResultInternal;
import org.slf4j.LoggerFactory;

/**
 * Redirects the calls that Flink's table environment makes to its parser, planner and executor to
 * {@link TableJobs}. Replacing the planner with a wrapper would break PyFlink and other code that
 * relies on its class.
 */
public final class CallSites {
  private static final String DELEGATION = "org/apache/flink/table/delegation/";
  private static final Set<String> REDIRECTED =
      Set.of(
          DELEGATION + "Parser.parse",
          DELEGATION + "Planner.translate",
          DELEGATION + "Planner.explain",
          DELEGATION + "Executor.createPipeline");

  private CallSites() {}

  /** Must precede the first use of the Table API in this JVM. Otherwise all jobs stay hosted. */
  public static void redirect() {
    Class<?> neighbor = TableResultInternal.class;
    for (String name : List.of("TableEnvironmentImpl", "StatementSetImpl")) {
      try (InputStream original = neighbor.getResourceAsStream(name + ".class")) {
        MethodHandles.privateLookupIn(neighbor, MethodHandles.lookup())
            .defineClass(rewrite(new ClassReader(original)));
      } catch (IOException | IllegalAccessException | LinkageError failure) {
        LoggerFactory.getLogger(CallSites.class)
            .warn("Table programs cannot run natively", failure);
      }
    }
  }

  private static byte[] rewrite(ClassReader reader) {
    ClassWriter writer = new ClassWriter(reader, ClassWriter.COMPUTE_MAXS);
    reader.accept(
        new ClassVisitor(Opcodes.ASM9, writer) {
          @Override
          public MethodVisitor visitMethod(
              int access, String name, String descriptor, String signature, String[] exceptions) {
            MethodVisitor method =
                super.visitMethod(access, name, descriptor, signature, exceptions);
            return (access & Opcodes.ACC_STATIC) == 0 ? new Redirection(method) : method;
          }
        },
        0);
    return writer.toByteArray();
  }

  /** Turns {@code target.call(arguments)} into {@code TableJobs.call(target, arguments, this)}. */
  private static final class Redirection extends MethodVisitor {
    Redirection(MethodVisitor next) {
      super(Opcodes.ASM9, next);
    }

    @Override
    public void visitMethodInsn(
        int opcode, String owner, String name, String descriptor, boolean isInterface) {
      if (!REDIRECTED.contains(owner + "." + name)) {
        super.visitMethodInsn(opcode, owner, name, descriptor, isInterface);
        return;
      }
      String extended =
          descriptor.replace("(", "(L" + owner + ";").replace(")", "Ljava/lang/Object;)");
      super.visitVarInsn(Opcodes.ALOAD, 0);
      super.visitMethodInsn(
          Opcodes.INVOKESTATIC, "weir/host/tableapi/TableJobs", name, extended, false);
    }
  }
}
