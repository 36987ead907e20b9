package weir.host.state;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import java.util.function.Supplier;
import org.apache.flink.api.common.serialization.SerializerConfigImpl;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.base.IntSerializer;
import org.apache.flink.api.common.typeutils.base.StringSerializer;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.api.java.typeutils.runtime.PojoSerializer;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;

/** Describes what the serializer in its class loader writes, reads and copies. */
public final class PojoSamples implements Supplier<List<String>> {
  public abstract static class Base {
    public long id = 7;
  }

  public static class Item extends Base {
    private String name = "default";
    public Integer count;

    public String getName() {
      return name;
    }

    public void setName(String name) {
      this.name = name;
    }

    @Override
    public String toString() {
      return getClass().getSimpleName() + Arrays.asList(id, name, count);
    }
  }

  public static class Registered extends Item {
    public byte extra = 3;

    @Override
    public String toString() {
      return super.toString() + extra;
    }
  }

  public static class Unregistered extends Item {
    public short extra = 4;

    @Override
    public String toString() {
      return super.toString() + extra;
    }
  }

  /** The components are not in alphabetical order, unlike the fields of a class. */
  public record Price(long units, String currency, Item item, int... digits) {
    @Override
    public String toString() {
      return Arrays.asList(units, currency, item, Arrays.toString(digits)).toString();
    }
  }

  public static class Order {
    public boolean flag;
    public char letter;
    public float ratio;
    public double weight;
    public Thread.State state;
    public UUID kryo;
    public Base base;
    public Tuple2<String, Item> pair;
    public Price price;
    public transient int skipped;

    @Override
    public String toString() {
      return Arrays.asList(flag, letter, ratio, weight, state, kryo, base, pair, price, skipped)
          .toString();
    }
  }

  private final SerializerConfigImpl config = new SerializerConfigImpl();
  private final List<String> lines = new ArrayList<>();

  static Order order() {
    Order order = new Order();
    order.flag = true;
    order.letter = 'ß';
    order.ratio = Float.NaN;
    order.weight = -0.0;
    order.state = Thread.State.BLOCKED;
    order.kryo = new UUID(1, 2);
    order.base = new Unregistered();
    order.pair = Tuple2.of("first", new Item());
    order.price = new Price(Long.MIN_VALUE, "EUR", new Item(), 1, 2);
    order.skipped = 9;
    return order;
  }

  @Override
  public List<String> get() {
    config.registerPojoType(Registered.class);
    Item nameless = new Item();
    nameless.setName(null);
    nameless.count = 1000;
    nameless.id = 8;
    Registered registered = new Registered();
    registered.id = 9;
    registered.extra = 5;
    Unregistered unregistered = new Unregistered();
    unregistered.id = 10;
    unregistered.extra = 6;
    List<Item> items = Arrays.asList(new Item(), nameless, null, registered, unregistered);
    items.forEach(item -> describe(serializer(Item.class), item));
    items.forEach(item -> describe(serializer(Base.class), item));
    describe(serializer(Order.class), new Order());
    describe(serializer(Order.class), order());
    describe(serializer(Price.class), new Price(1, null, null, (int[]) null));

    // A serializer from a snapshot may have fewer fields than the class, or another order.
    describe(older(Item.class, "name", "count"), nameless);
    describe(older(Item.class, "name"), nameless);
    describe(older(Price.class, "currency"), order().price);
    return lines;
  }

  private <T> TypeSerializer<T> serializer(Class<T> type) {
    return (PojoSerializer<T>) TypeInformation.of(type).createSerializer(config);
  }

  /** The first field is a string, and a second one is an integer. */
  private <T> TypeSerializer<T> older(Class<T> type, String... names) {
    TypeSerializer<?>[] serializers = {StringSerializer.INSTANCE, IntSerializer.INSTANCE};
    List<Field> all = List.of(type.getDeclaredFields());
    Field[] fields =
        Arrays.stream(names)
            .flatMap(name -> all.stream().filter(field -> field.getName().equals(name)))
            .toArray(Field[]::new);
    return new PojoSerializer<>(type, Arrays.copyOf(serializers, fields.length), fields, config);
  }

  private <T> void describe(TypeSerializer<T> serializer, T value) {
    try {
      DataOutputSerializer out = new DataOutputSerializer(16);
      serializer.serialize(value, out);
      DataInputDeserializer in = new DataInputDeserializer(out.getCopyOfBuffer());
      lines.add(HexFormat.of().formatHex(out.getCopyOfBuffer()));
      lines.add("read " + serializer.deserialize(in) + ", leaving " + in.available());
      lines.add("copied " + serializer.duplicate().copy(value));
    } catch (IOException cause) {
      throw new UncheckedIOException(cause);
    }
  }
}
