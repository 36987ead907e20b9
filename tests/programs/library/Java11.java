import java.math.BigDecimal;
import java.math.MathContext;
import java.nio.charset.Charset;
import java.time.LocalDate;
import java.time.format.DateTimeFormatter;
import javax.crypto.spec.SecretKeySpec;
import javax.script.ScriptEngineManager;
import javax.xml.datatype.DatatypeFactory;
import javax.xml.datatype.XMLGregorianCalendar;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Relies on what Java 11 allows: Kryo's reflection on the JDK's classes, and JavaScript. */
public final class Java11 {
  private Java11() {}

  /** Not a POJO, so Kryo serializes it. */
  static final class Fields {
    private final DateTimeFormatter dates = DateTimeFormatter.ofPattern("dd.MM.yyyy");
    private final Charset charset = Charset.forName("UTF-16");
    private final MathContext digits = new MathContext(2);
    private final SecretKeySpec key = new SecretKeySpec(new byte[16], "AES");
    private final XMLGregorianCalendar day =
        DatatypeFactory.newDefaultInstance().newXMLGregorianCalendar("2020-03-04");

    String describe() throws Exception {
      return String.join(
          " ",
          dates.format(LocalDate.of(2020, 1, 2)),
          charset.name(),
          new BigDecimal("3.14").round(digits).toString(),
          key.getAlgorithm(),
          day.toXMLFormat(),
          new ScriptEngineManager().getEngineByName("JavaScript").eval("6 * 7").toString());
    }
  }

  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.fromData(new Fields()).rebalance().map(Fields::describe).print();
    env.execute();
  }
}
