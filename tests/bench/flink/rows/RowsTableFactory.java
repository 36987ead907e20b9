package weir.rows;

import java.util.Collections;
import java.util.Set;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.connector.source.ScanTableSource;
import org.apache.flink.table.connector.source.SourceProvider;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.factories.DynamicTableSourceFactory;
import org.apache.flink.table.factories.FactoryUtil;

/**
 * 'connector' = 'rows': the columns n BIGINT (0, 1, 2...), r BIGINT (random, below 'keys') and v STRING (random hexadecimal digits).
 *
 * <p>Flink's datagen would keep all numbers of a sequence that are still to come in memory, and holds checkpoints up while it makes a second's
 * rows.
 */
public final class RowsTableFactory implements DynamicTableSourceFactory {
    private static final ConfigOption<Long> KEYS = ConfigOptions.key("keys").longType().noDefaultValue();
    private static final ConfigOption<Integer> LENGTH = ConfigOptions.key("length").intType().noDefaultValue();

    @Override
    public String factoryIdentifier() {
        return "rows";
    }

    @Override
    public Set<ConfigOption<?>> requiredOptions() {
        return Set.of(KEYS, LENGTH);
    }

    @Override
    public Set<ConfigOption<?>> optionalOptions() {
        return Collections.emptySet();
    }

    @Override
    public DynamicTableSource createDynamicTableSource(Context context) {
        FactoryUtil.TableFactoryHelper helper = FactoryUtil.createTableFactoryHelper(this, context);
        helper.validate();
        return new TableSource(helper.getOptions().get(KEYS), helper.getOptions().get(LENGTH));
    }

    /** SplitMix64's output function. */
    private static long mix(long z) {
        z = (z ^ (z >>> 30)) * 0xBF58476D1CE4E5B9L;
        z = (z ^ (z >>> 27)) * 0x94D049BB133111EBL;
        return z ^ (z >>> 31);
    }

    private static RowData row(long number, long keys, int length) {
        byte[] digits = new byte[length];
        long word = 0;
        for (int i = 0; i < length; i++) {
            word = i % 16 == 0 ? mix(number * 0x9E3779B97F4A7C15L + i + 1) : word >>> 4;
            int digit = (int) (word & 15);
            digits[i] = (byte) (digit < 10 ? '0' + digit : 'a' + digit - 10);
        }
        long random = (mix(number * 0x9E3779B97F4A7C15L) >>> 1) % keys;
        return GenericRowData.of(number, random, StringData.fromBytes(digits));
    }

    private static final class TableSource implements ScanTableSource {
        private final long keys;
        private final int length;

        TableSource(long keys, int length) {
            this.keys = keys;
            this.length = length;
        }

        @Override
        public ChangelogMode getChangelogMode() {
            return ChangelogMode.insertOnly();
        }

        @Override
        public ScanRuntimeProvider getScanRuntimeProvider(ScanContext context) {
            long keys = this.keys;
            int length = this.length;
            return SourceProvider.of(new NumberedSource(() -> number -> row(number, keys, length), Long.MAX_VALUE));
        }

        @Override
        public DynamicTableSource copy() {
            return new TableSource(keys, length);
        }

        @Override
        public String asSummaryString() {
            return "rows";
        }
    }
}
