package weir.host.python;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.net.InetSocketAddress;
import org.apache.commons.lang3.reflect.MethodUtils;

/**
 * Closes the gRPC servers over which Beam runs PyFlink's functions to other users. They have no
 * authentication, and listen on all addresses.
 */
public final class BeamPorts {
  private BeamPorts() {}

  /** Gets Beam's NettyServerBuilder. The package of its gRPC differs between Flink's releases. */
  public static void guard(Object builder) throws ReflectiveOperationException {
    ClassLoader loader = builder.getClass().getClassLoader();
    String grpc = builder.getClass().getPackageName().replaceFirst("netty$", "");
    Class<?> interceptor = loader.loadClass(grpc + "ServerInterceptor");
    Class<?> keys = loader.loadClass(grpc + "Grpc");
    Object clientKey = keys.getField("TRANSPORT_ATTR_REMOTE_ADDR").get(null);
    Object serverKey = keys.getField("TRANSPORT_ATTR_LOCAL_ADDR").get(null);
    Method attributesOf = loader.loadClass(grpc + "ServerCall").getMethod("getAttributes");
    InvocationHandler interceptCall =
        (proxy, method, arguments) -> {
          if (method.getDeclaringClass() == Object.class) {
            return method.invoke(interceptor, arguments);
          }
          Object attributes = attributesOf.invoke(arguments[0]);
          var client = (InetSocketAddress) MethodUtils.invokeMethod(attributes, "get", clientKey);
          var server = (InetSocketAddress) MethodUtils.invokeMethod(attributes, "get", serverKey);
          if (!OwnUserSockets.isOwn(client, server)) {
            throw new SecurityException("Refused a call of another user, from " + client);
          }
          return MethodUtils.invokeMethod(arguments[2], "startCall", arguments[0], arguments[1]);
        };
    Object guard = Proxy.newProxyInstance(loader, new Class<?>[] {interceptor}, interceptCall);
    builder.getClass().getMethod("intercept", interceptor).invoke(builder, guard);
  }
}
