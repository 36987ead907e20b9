package weir.host.arrow;

import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import weir.host.library.RuntimeLibrary;

/**
 * Links {@link FlatbufferHeaders} to the copy of Arrow in PyFlink's jar. That jar stays off the
 * class path, because it has libraries that programs include in other versions.
 */
final class HeaderLoader extends URLClassLoader {
  private static final String IMPLEMENTATION = "weir.host.arrow.FlatbufferHeaders";

  static final IpcHeaders HEADERS = load();

  private HeaderLoader(URL... jars) {
    super(jars, HeaderLoader.class.getClassLoader());
  }

  private static IpcHeaders load() {
    try {
      URL host = HeaderLoader.class.getProtectionDomain().getCodeSource().getLocation();
      var loader = new HeaderLoader(host, RuntimeLibrary.pythonJar().toUri().toURL());
      return (IpcHeaders) loader.loadClass(IMPLEMENTATION).getConstructor().newInstance();
    } catch (IOException | ReflectiveOperationException cause) {
      throw new IllegalStateException("Cannot load Arrow from the runtime library", cause);
    }
  }

  @Override
  protected synchronized Class<?> loadClass(String name, boolean resolve)
      throws ClassNotFoundException {
    if (!name.startsWith(IMPLEMENTATION)) {
      return super.loadClass(name, resolve);
    }
    Class<?> loaded = findLoadedClass(name);
    return loaded == null ? findClass(name) : loaded;
  }
}
