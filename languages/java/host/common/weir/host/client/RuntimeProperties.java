package weir.host.client;

import com.amazonaws.services.kinesisanalytics.runtime.KinesisAnalyticsRuntime;
import org.apache.flink.client.program.PackagedProgram;

/** Detects a program that reads runtime properties although it was given none. */
public final class RuntimeProperties {
  public static final String ADVICE =
      "The program reads runtime properties, but none were given. Pass them with --properties"
          + " FILE, or in the application's 'properties'.";

  private RuntimeProperties() {}

  public static boolean areEmpty(String json) {
    return json.isEmpty() || json.equals("[]");
  }

  /** A program loads its own copy of the class when it first uses it; see {@link UserCode}. */
  static boolean wereReadBy(PackagedProgram program) {
    try {
      // The program's class loader is a wrapper, which defines no classes itself.
      ClassLoader loader =
          Class.forName(program.getMainClassName(), false, program.getUserCodeClassLoader())
              .getClassLoader();
      return loader != RuntimeProperties.class.getClassLoader()
          && loader.getDefinedPackage(KinesisAnalyticsRuntime.class.getPackageName()) != null;
    } catch (ClassNotFoundException | RuntimeException unknown) {
      return false;
    }
  }
}
