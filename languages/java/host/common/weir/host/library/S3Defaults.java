package weir.host.library;

import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/** Makes Flink's S3 file system follow Weir's S3 settings and the standard AWS variables. */
final class S3Defaults {
  /** Hadoop's own list omits profiles and the web identity tokens of Kubernetes pods. */
  private static final String CREDENTIAL_PROVIDERS =
      "org.apache.hadoop.fs.s3a.TemporaryAWSCredentialsProvider,"
          + "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider,"
          + "com.amazonaws.auth.DefaultAWSCredentialsProviderChain";

  /** Hadoop's names for the values of AWS_SERVER_SIDE_ENCRYPTION. */
  private static final Map<String, String> ALGORITHMS =
      Map.of("aws:kms", "SSE-KMS", "aws:kms:dsse", "DSSE-KMS", "sse-c", "SSE-C");

  private S3Defaults() {}

  /** Adds what the job's own settings leave open. */
  static void addTo(Map<String, String> settings) {
    add(settings, "aws.credentials.provider", CREDENTIAL_PROVIDERS);
    // The default since Hadoop 3.4. Servers that store objects as files cannot delete the markers.
    add(settings, "directory.marker.retention", "keep");
    addEncryption(settings);
    // Weir's keys belong to Weir's endpoint.
    if (has(settings, "endpoint")) {
      return;
    }
    String endpoint = first(weir("endpoint"), env("AWS_ENDPOINT_URL_S3"), env("AWS_ENDPOINT_URL"));
    if (endpoint != null) {
      add(settings, "endpoint", endpoint);
      add(settings, "path.style.access", "true");
      add(settings, "endpoint.region", first(weir("endpoint.region"), env("AWS_REGION")));
    }
    if (!has(settings, "access.key")) {
      add(settings, "access.key", weir("access-key"));
      add(settings, "secret.key", weir("secret-key"));
    }
  }

  private static void addEncryption(Map<String, String> settings) {
    String given = first(weir("encryption.algorithm"), env("AWS_SERVER_SIDE_ENCRYPTION"));
    if (given == null
        || has(settings, "encryption.algorithm")
        || has(settings, "server.side.encryption.algorithm")) {
      return;
    }
    String algorithm = ALGORITHMS.getOrDefault(given, given);
    boolean sendsKey = algorithm.equals("SSE-C");
    // Hadoop also has an endpoint for each bucket.
    if (sendsKey
        && settings.keySet().stream().anyMatch(key -> key.matches("(fs\\.)?s3a?\\..*endpoint"))) {
      return;
    }
    add(settings, "encryption.algorithm", algorithm);
    if (!algorithm.equals("AES256")) {
      String variable = sendsKey ? "AWS_SSE_CUSTOMER_KEY_BASE64" : "AWS_SSE_KMS_KEY_ID";
      add(settings, "encryption.key", first(weir("encryption.key"), env(variable)));
    }
  }

  private static void add(Map<String, String> settings, String key, String value) {
    if (value != null && !has(settings, key)) {
      settings.put("s3." + key, value);
    }
  }

  /** Flink accepts three prefixes, and dashes in place of dots. */
  private static boolean has(Map<String, String> settings, String key) {
    return settings.keySet().stream()
        .map(name -> name.replace('-', '.'))
        .anyMatch(name -> Stream.of("s3.", "s3a.", "fs.s3a.").anyMatch(p -> name.equals(p + key)));
  }

  private static String weir(String key) {
    return System.getProperty("weir.s3." + key);
  }

  private static String env(String name) {
    return System.getenv(name);
  }

  private static String first(String... values) {
    return Stream.of(values)
        .filter(Objects::nonNull)
        .filter(value -> !value.isEmpty())
        .findFirst()
        .orElse(null);
  }
}
