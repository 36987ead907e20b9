package weir.host.library;

import java.lang.reflect.InaccessibleObjectException;
import java.lang.reflect.Method;
import org.slf4j.LoggerFactory;

/** Lets programs and Kryo reflect on the JDK's classes, as Java 11 does. */
final class JdkPackages {
  private static boolean opened;

  private JdkPackages() {}

  /** JVM options would have to name each of several hundred packages, which vary with the JRE. */
  static synchronized void openAll() {
    if (opened) {
      return;
    }
    opened = true;
    try {
      Method open = Module.class.getDeclaredMethod("implAddOpensToAllUnnamed", String.class);
      open.setAccessible(true);
      for (Module module : ModuleLayer.boot().modules()) {
        for (String name : module.getPackages()) {
          open.invoke(module, name);
        }
      }
    } catch (ReflectiveOperationException | InaccessibleObjectException cause) {
      LoggerFactory.getLogger(JdkPackages.class)
          .warn("Cannot open the JDK's packages. Use --add-opens in java.options.", cause);
    }
  }
}
