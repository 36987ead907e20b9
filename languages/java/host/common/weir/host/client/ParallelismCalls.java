package weir.host.client;

import java.io.IOException;
import java.io.InputStream;
import java.util.HashSet;
import java.util.Set;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassReader;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Opcodes;
import org.apache.flink.shaded.asm9.org.objectweb.asm.tree.AbstractInsnNode;
import org.apache.flink.shaded.asm9.org.objectweb.asm.tree.ClassNode;
import org.apache.flink.shaded.asm9.org.objectweb.asm.tree.FieldInsnNode;
import org.apache.flink.shaded.asm9.org.objectweb.asm.tree.IntInsnNode;
import org.apache.flink.shaded.asm9.org.objectweb.asm.tree.MethodInsnNode;

/**
 * Tells a program that sets the parallelism that it was given from one that needs that very number.
 * The values are equal, so this reads the code of the classes that have used the environment.
 */
final class ParallelismCalls {
  private static final String FLINK = "org.apache.flink.";

  private final Set<Class<?>> users = new HashSet<>();
  private boolean reads;
  private boolean setsConstant;

  /**
   * Notes the class that calls the environment, but not Flink's, which call it while it is built.
   */
  static void noteCaller(WeirEnvironment environment) {
    StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE)
        .walk(frames ->
            frames
                .skip(2)
                .dropWhile(frame -> frame.getClassName().startsWith(FLINK + "streaming.api.scala."))
                .findFirst())
        .map(StackWalker.StackFrame::getDeclaringClass)
        .filter(caller -> caller != WeirEnvironment.class && !caller.getName().startsWith(FLINK))
        .ifPresent(caller -> environment.parallelismCalls.users.add(caller));
  }

  /** Whether the program reads its parallelism, and sets no constant of that value. */
  boolean passOn(int given) {
    for (Class<?> user : users) {
      ClassNode code = new ClassNode();
      try (InputStream file =
          user.getResourceAsStream("/" + user.getName().replace('.', '/') + ".class")) {
        new ClassReader(file).accept(code, ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
      } catch (IOException | IllegalArgumentException unreadable) {
        return false;
      }
      code.methods.forEach(method -> method.instructions.forEach(step -> inspect(step, given)));
    }
    return reads && !setsConstant;
  }

  private void inspect(AbstractInsnNode step, int given) {
    reads |= step instanceof FieldInsnNode field && field.name.equals("DEFAULT_PARALLELISM");
    if (step instanceof MethodInsnNode call
        && (call.owner.endsWith("ExecutionEnvironment")
            || call.owner.endsWith("/ExecutionConfig"))) {
      reads |= call.name.equals("getParallelism");
      setsConstant |= call.name.equals("setParallelism") && pushes(call.getPrevious(), given);
    }
  }

  private static boolean pushes(AbstractInsnNode step, int value) {
    return step instanceof IntInsnNode constant
        ? constant.operand == value
        : value <= 5 && step.getOpcode() == Opcodes.ICONST_0 + value;
  }
}
