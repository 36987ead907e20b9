"""The input of the feature benchmarks: the table `t`, as a Parquet file for each shape and size."""

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

# Each column's type, and DuckDB's expression over the row number `i` and its hash `h`.
COLUMNS = {
    "id": ("BIGINT", "i"),
    "g": ("INT", "h % 97"),
    "v": ("INT", "1 + h // 97 % 100"),
    "d": ("DOUBLE", "h % 100003 / 64"),
    "price": ("DECIMAL(10, 2)", "h % 99991 / 100"),
    "flag": ("BOOLEAN", "h % 3 = 0"),
    "ms": ("BIGINT", "1700000000000 + i"),
    "dt": ("DATE", "DATE '2020-01-01' + (h % 2000)::INT"),
    "digits": ("STRING", "(h % 1000003)::STRING"),
    "hex": ("STRING", "md5(i::STRING)"),
    "b64": ("STRING", "base64(md5(i::STRING)::BLOB)"),
    "ip": ("STRING", "concat_ws('.', 10, h % 251, h % 241, h % 239)"),
    "url": ("STRING", "'https://shop' || h % 7 || '.example.com/items/' || h % 9973 || '?q=a%20b&ref=' || h % 31"),
    "pairs": ("STRING", "'a=' || h % 89 || ',b=' || h % 997 || ',c=' || i"),
    "day_text": ("STRING", "(DATE '2020-01-01' + (h % 2000)::INT)::STRING"),
    "time_text": ("STRING", "(TIMESTAMP '2020-01-01' + to_seconds(h % 99999989))::STRING"),
    "numbers": ("ARRAY<INT>", "[h % 5, h % 7, h % 11, h % 13, h % 17]"),
    "words": ("ARRAY<STRING>", "['w' || h % 101, 'x' || h % 103, 'y' || h % 107]"),
}
COMPUTED = "ts AS CAST(TO_TIMESTAMP_LTZ(ms, 3) AS TIMESTAMP(3)), arrived AS PROCTIME(), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND"


@dataclass(frozen=True)
class Shape:
    name: str
    # Divides the number of rows, so that all shapes take a similar time.
    divisor: int = 1
    extra_columns: int = 0
    # The column `s` has this many words of 33 bytes.
    words: int = 1
    hot_key_percent: int = 0


SHAPES = [Shape("ordinary"), Shape("wide", divisor=10, extra_columns=100), Shape("large", divisor=100, words=300), Shape("skewed", hot_key_percent=50)]


@dataclass(frozen=True)
class Input:
    shape: Shape
    rows: int
    directory: Path

    @property
    def path(self) -> Path:
        return self.directory / f"{self.shape.name}-{self.rows}.parquet"

    @property
    def payload(self) -> list[str]:
        """The columns that make a row wide or large."""
        return ["s", *(f"c{number}" for number in range(self.shape.extra_columns))]

    def columns(self) -> dict[str, tuple[str, str]]:
        text = f"array_to_string(list_transform(range({self.shape.words}), lambda n: md5((h + n)::STRING)), ' ')"
        return {
            **COLUMNS,
            # An ordinary key has ten rows.
            "k": ("BIGINT", f"if(h % 100 < {self.shape.hot_key_percent}, 0, h // 100 % {max(1, self.rows // 10)})"),
            "s": ("STRING", text),
            "doc": ("STRING", f"""'{{"b":[1,2,' || i || '],"s":"' || {text} || '","a":' || h % 1009 || '}}'"""),
            **{name: ("BIGINT", f"h % {1000 + number}") for number, name in enumerate(self.payload[1:])},
        }

    def write(self) -> None:
        if not self.path.exists():
            typed = (f"({value})::{kind.replace('ARRAY<', '').replace('>', '[]')} AS {name}" for name, (kind, value) in self.columns().items())
            rows = f"SELECT i, (hash(i) >> 2)::BIGINT AS h FROM range({self.rows}) AS numbers(i)"
            copy = f"COPY (SELECT {', '.join(typed)} FROM ({rows})) TO '{self.path}' (ROW_GROUP_SIZE {100_000 // self.shape.divisor})"
            # The kernel would count the memory of this process in the peak of its later children.
            subprocess.run([sys.executable, "-c", "import duckdb, sys; duckdb.execute(sys.argv[1])", copy], check=True, stdout=subprocess.DEVNULL)

    def definition(self) -> str:
        columns = ", ".join(f"{name} {kind}" for name, (kind, _) in self.columns().items())
        return f"CREATE TABLE t ({columns}, {COMPUTED}) WITH ('connector' = 'filesystem', 'path' = '{self.path}', 'format' = 'parquet')"
