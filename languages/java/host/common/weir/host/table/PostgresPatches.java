package weir.host.table;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import java.util.zip.ZipOutputStream;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassReader;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassWriter;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Label;
import org.apache.flink.shaded.asm9.org.objectweb.asm.MethodVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Opcodes;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Type;

/**
 * Makes postgres-cdc confirm only checkpointed positions to its slot, and call {@link
 * PostgresPositions}. Neither the connector nor its JDBC driver has options for this.
 */
public final class PostgresPatches {
  private record Patch(String method, UnaryOperator<MethodVisitor> change) {}

  private static final Patch NO_CHANGE = new Patch("", UnaryOperator.identity());
  private static final String DRIVER =
      "org/postgresql/core/v3/replication/V3PGReplicationStream.class";
  private static final String DEBEZIUM = "io/debezium/connector/postgresql/";
  private static final String FETCH_TASK =
      "org/apache/flink/cdc/connectors/postgres/source/fetch/PostgresStreamFetchTask.class";
  private static final Map<String, Patch> PATCHES =
      Map.of(
          DRIVER,
          new Patch("processKeepAliveMessage", PostgresPatches::withoutFlush),
          FETCH_TASK,
          new Patch("commitCurrentOffset", PostgresPatches::onlyWithOffset),
          DEBEZIUM + "PostgresOffsetContext.class",
          new Patch("getOffset", next -> beforeReturn(next, "store", 0)),
          DEBEZIUM + "PostgresOffsetContext$Loader.class",
          new Patch("load", next -> beforeReturn(next, "load", 1)),
          DEBEZIUM + "PostgresStreamingChangeEventSource.class",
          new Patch("execute", PostgresPatches::withCheck));

  private PostgresPatches() {}

  /** A jar to put before these, if they have the connector. */
  public static Optional<Path> write(List<Path> jars, Path directory) throws IOException {
    if (find(jars, FETCH_TASK).isEmpty()) {
      return Optional.empty();
    }
    Path path = directory.resolve("postgres-patches.jar");
    try (ZipOutputStream jar = new ZipOutputStream(Files.newOutputStream(path))) {
      for (String name : PATCHES.keySet()) {
        String missing =
            "The postgres-cdc jar lacks %s. Use that of `weir flink install --connector`.";
        byte[] code = find(jars, name).orElseThrow(() -> new IOException(missing.formatted(name)));
        Patch patch = PATCHES.get(name);
        byte[] patched = apply(patch, code);
        // Older drivers confirm nothing by themselves.
        if (!name.equals(DRIVER) && Arrays.equals(patched, apply(NO_CHANGE, code))) {
          throw new IOException(
              missing.formatted("the expected " + patch.method() + " in " + name));
        }
        jar.putNextEntry(new ZipEntry(name));
        jar.write(patched);
      }
    }
    return Optional.of(path);
  }

  private static Optional<byte[]> find(List<Path> jars, String name) throws IOException {
    for (Path path : jars) {
      try (ZipFile jar = new ZipFile(path.toFile())) {
        ZipEntry entry = jar.getEntry(name);
        if (entry != null) {
          return Optional.of(jar.getInputStream(entry).readAllBytes());
        }
      }
    }
    return Optional.empty();
  }

  private static byte[] apply(Patch patch, byte[] code) {
    ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
    ClassVisitor visitor =
        new ClassVisitor(Opcodes.ASM9, writer) {
          @Override
          public MethodVisitor visitMethod(
              int access, String name, String type, String signature, String[] thrown) {
            MethodVisitor next = super.visitMethod(access, name, type, signature, thrown);
            return name.equals(patch.method()) ? patch.change().apply(next) : next;
          }
        };
    new ClassReader(code).accept(visitor, 0);
    return writer.toByteArray();
  }

  /** An idle driver would confirm the server's position. */
  private static MethodVisitor withoutFlush(MethodVisitor next) {
    return new MethodVisitor(Opcodes.ASM9, next) {
      @Override
      public void visitFieldInsn(int opcode, String owner, String name, String type) {
        if (opcode == Opcodes.PUTFIELD && name.equals("lastFlushedLSN")) {
          next.visitInsn(Opcodes.POP2);
        } else {
          next.visitFieldInsn(opcode, owner, name, type);
        }
      }
    };
  }

  /** For a checkpoint without an offset, the connector would confirm all that it has fetched. */
  private static MethodVisitor onlyWithOffset(MethodVisitor next) {
    return new MethodVisitor(Opcodes.ASM9, next) {
      @Override
      public void visitCode() {
        Label body = new Label();
        next.visitCode();
        next.visitVarInsn(Opcodes.ALOAD, 1);
        next.visitJumpInsn(Opcodes.IFNONNULL, body);
        next.visitInsn(Opcodes.RETURN);
        next.visitLabel(body);
        next.visitFrame(Opcodes.F_SAME, 0, null, 0, null);
      }
    };
  }

  /** Passes the result and a local variable to the hook. */
  private static MethodVisitor beforeReturn(MethodVisitor next, String hook, int variable) {
    return new MethodVisitor(Opcodes.ASM9, next) {
      @Override
      public void visitInsn(int opcode) {
        if (opcode == Opcodes.ARETURN) {
          next.visitInsn(Opcodes.DUP);
          call(next, hook, variable);
        }
        next.visitInsn(opcode);
      }
    };
  }

  /** Only a stream that resumes from an offset asks for its last commit. */
  private static MethodVisitor withCheck(MethodVisitor next) {
    return new MethodVisitor(Opcodes.ASM9, next) {
      @Override
      public void visitMethodInsn(
          int opcode, String owner, String name, String type, boolean isInterface) {
        if (name.equals("lastCommitLsn")) {
          next.visitInsn(Opcodes.DUP);
          call(next, "check", 0);
        }
        next.visitMethodInsn(opcode, owner, name, type, isInterface);
      }
    };
  }

  private static void call(MethodVisitor next, String hook, int variable) {
    String owner = Type.getInternalName(PostgresPositions.class);
    next.visitVarInsn(Opcodes.ALOAD, variable);
    next.visitMethodInsn(
        Opcodes.INVOKESTATIC, owner, hook, "(Ljava/lang/Object;Ljava/lang/Object;)V", false);
  }
}
