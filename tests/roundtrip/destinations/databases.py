"""PostgreSQL, MySQL and MariaDB. The server lists the column types, and chooses its samples from a pool of texts."""

import collections
import contextlib
import functools
import re
from decimal import Decimal

import mysql.connector
import psycopg

from destinations.base import NAMES, Destination, Table
from values import Bits, Float32, Opaque, Padded, Printed, Year, moment
from weir_types import CHAR, CLOCKS, DAYS, DISTANT_CLOCKS, STRING, TEXTS

LOGIN = {"host": "127.0.0.1", "user": "weir", "password": "weirtest"}
NUMBERS = [
    *["0", "1", "5", "49", "-1", "127", "128", "255", "2026", "32767", "65535", "16777217", "2147483647", "4294967295", "9007199254740993"],
    *["9223372036854775807", "-9223372036854775808", "18446744073709551615", "1.1", "19.999", "116.39745", "1234567", "0.30000000000000004"],
    *["12345678901234567.89", "9" * 45, "1e-30", "1e300"],
]
POOL = [
    *TEXTS,
    *CHAR.edges,
    *NUMBERS,
    *DAYS,
    *CLOCKS,
    *DISTANT_CLOCKS,
    *["NaN", "Infinity", "-Infinity", "-0", "0044-03-15 BC", "00:00:00", "23:59:59.999999", "24:00:00", "100:00:00", "-01:00:00", "12:00:00+02", "0101"],
    *["1 mon 2 days", "::1", "10.0.0.0/8", "08:00:2b:01:02:03", "(1,2)", "((0,0),(1,1))", "<(0,0),1>", "{1,2,3}", "[1,5)", "[2026-01-01,2026-02-01)", "<a/>"],
    *["16/B374D848", "00000101", "10:20:15", "1 2", "N", "b,a", "[1, 2]", '"text"'],
]


class DatabaseTable(Table):
    looks_up_by_value = True

    def __init__(self, database, column, weir_type, is_keyed):
        super().__init__(column, weir_type, is_keyed)
        self.database = database
        # The pairs of a column type reuse its tables.
        self.unused = database.unused_tables[column, is_keyed]
        self.name = self.unused.pop() if self.unused else database.create_table(column, is_keyed)

    def drop(self):
        self.database.execute(f"DELETE FROM {self.name}")
        self.unused.append(self.name)

    def sink(self):
        return self.definition(self.database.options(self.name))

    def source(self):
        return self.sink()

    def stored(self):
        return self.database.read(self.name, self.column, self.database.spellings(self.column))

    def add_samples(self, first_id):
        self.database.execute(f"INSERT INTO {self.name} SELECT id + {first_id}, v FROM {self.database.samples(self.column)[0]}")

    def keep_only(self, ids):
        self.database.keep_only(self.name, ids)


class Database(Destination):
    errors = ()
    names_refused_columns = True

    def __init__(self, port):
        self.port = port
        self.samples = functools.cache(self.choose_samples)
        self.unused_tables = collections.defaultdict(list)
        self.spellings = functools.cache(self.spellings)
        self.base_type = functools.cache(self.base_type)

    def options(self, table, port=None):
        url = self.url.format(port=port or self.port)
        return {"connector": "jdbc", "url": url, "table-name": table, "username": LOGIN["user"], "password": LOGIN["password"]}

    def can_create(self, column):
        try:
            self.execute(f"CREATE TEMPORARY TABLE candidate (v {column})")
        except self.errors:
            return False
        self.execute("DROP TABLE candidate")
        return True

    def create_table(self, column, is_keyed):
        name = next(NAMES)
        self.execute(f"CREATE TABLE {name} (id integer, v {column}{' PRIMARY KEY' if is_keyed else ''})")
        return name

    def keep_only(self, table, ids):
        self.execute(f"DELETE FROM {table} WHERE id NOT IN ({', '.join(map(str, [-1, *ids]))})")

    @contextlib.contextmanager
    def wide_table(self, column, width):
        name = next(NAMES)
        self.execute(f"CREATE TABLE {name} ({', '.join(f'v{number} {column}' for number in range(width))})")
        yield self.options(name)
        self.execute(f"DROP TABLE {name}")

    def create(self, column, weir_type, is_keyed):
        try:
            return DatabaseTable(self, column, weir_type, is_keyed)
        except self.errors:
            if not is_keyed:
                raise
            return contextlib.nullcontext()

    def choose_samples(self, column):
        """Returns a table with the distinct values that the pool gives the column, and the server's text for each text of the pool."""
        table = self.create_table(column, is_keyed=False)
        candidates = self.candidates(column)
        for row_id, candidate in enumerate(candidates):
            with contextlib.suppress(*self.errors):
                self.execute(f"INSERT INTO {table} VALUES (%s, %s)", (row_id, candidate))
        stored = self.read(table, column, {})
        self.keep_only(table, {repr(value): row_id for row_id, value in stored.items()}.values())
        return table, {candidates[row_id]: value.text for row_id, value in stored.items() if isinstance(value, Printed)}

    def spellings(self, column):
        texts = self.samples(column)[1]
        return {text: frozenset(spelling for spelling in texts if texts[spelling] == text) for text in texts.values()}

    def own_texts(self, column, weir_type):
        return sorted(set(self.spellings(column)) - set(TEXTS))[:10] if weir_type is STRING else []


class Postgres(Database):
    url = "jdbc:postgresql://127.0.0.1:{port}/postgres"
    errors = (psycopg.Error,)
    unsupported = ("INTERVAL", "MAP", "ROW", "VARIANT")
    WITH_MODIFIERS = ["numeric(10,2)", "numeric(5,0)", "varchar(4)", "char(4)", "bit(4)", "bit(8)", "time(0)", "timestamp(0)", "timestamp(3)", "timestamptz(0)"]

    def __init__(self, servers):
        # In a development build, SCRAM takes longer than the rest of a job.
        super().__init__(servers.start("postgres", "POSTGRES_PORT", POSTGRES_AUTHENTICATION="trust"))
        self.connection = servers.enter_context(psycopg.connect(**LOGIN, port=self.port, dbname="postgres", autocommit=True))
        self.execute("CREATE EXTENSION citext; CREATE TYPE answer AS ENUM ('N', 'Y', '1'); CREATE DOMAIN price AS numeric(10,2); SET TIME ZONE 'UTC'")

    def execute(self, statement, parameters=None):
        return self.connection.execute(statement, parameters)

    def rows(self, query):
        return self.execute(query).fetchall()

    def columns(self):
        # The types that name the server's own objects are left out, because their values differ between databases.
        listed = self.rows(
            """SELECT format_type(oid, -1) FROM pg_type WHERE typtype IN ('b', 'd', 'e', 'r', 'm') AND typarray <> 0 AND typname !~ '^(reg|gtsvector|aclitem)'
               AND typnamespace <> 'information_schema'::regnamespace ORDER BY oid"""
        )
        scalars = [name for (name,) in listed] + self.WITH_MODIFIERS
        return [column for column in scalars + [f"{scalar}[]" for scalar in scalars] if self.can_create(column)]

    def candidates(self, column):
        if not column.endswith("[]"):
            return POOL
        quoted = ['"' + re.sub(r'(["\\])', r"\\\1", text) + '"' for text in POOL]
        return ["{}", "{NULL}", "{{1,0},{0,1}}", "[0:1]={1,0}", *[f"{{{element}}}" for element in quoted]]

    def spellings(self, column):
        return super().spellings(column.removesuffix("[]")) | (super().spellings(column) if column.endswith("[]") else {})

    def base_type(self, column):
        # The result names a domain's base type.
        element = self.execute(f"SELECT NULL::{column.removesuffix('[]')}").pgresult.ftype(0)
        return self.rows(f"SELECT typname, typcategory FROM pg_type WHERE oid = {element}")[0]

    def read(self, table, column, spellings):
        name, category = self.base_type(column)
        is_array = column.endswith("[]")
        parts = "array_ndims(v), (SELECT json_agg(CASE WHEN num_nulls(e) = 0 THEN format('%s', e) END) FROM unnest(v) AS e)" if is_array else "NULL, NULL"
        stored = {}
        for row_id, is_null, text, dimensions, elements in self.rows(f"SELECT id, num_nulls(v) = 1, format('%s', v), {parts} FROM {table}"):
            if is_null:
                stored[row_id] = None
            elif not is_array:
                stored[row_id] = Printed(postgres_value(text, name, category, spellings), text)
            elif (dimensions or 1) > 1 or text.startswith("["):
                stored[row_id] = Printed(Opaque(text), text)
            else:
                values = [None if element is None else Printed(postgres_value(element, name, category, spellings), element) for element in elements or []]
                stored[row_id] = Printed(values, text, spellings.get(text, frozenset()))
        return stored


def postgres_value(text, name, category, spellings):
    opaque = Opaque(text, spellings.get(text, frozenset()))
    match name:
        case "bool":
            return text == "t"
        case "float4":
            return Float32.nearest(text)
        case "float8":
            return float(text)
        case "bytea":
            return bytes.fromhex(text[2:])
        case "bpchar":
            return Padded(text)
        case "char":
            return text
    match category:
        case "N":
            return Decimal(re.sub("[$,]", "", text))
        case "D":
            return moment(text) or opaque
        case "V":
            return Bits(text)
        case "S" | "E":
            return text
    return opaque


class Mysql(Database):
    url = "jdbc:mysql://127.0.0.1:{port}/shop?useSSL=false"
    errors = (mysql.connector.Error,)
    unsupported = ("INTERVAL", "UUID", "ARRAY", "MAP", "ROW", "VARIANT")
    WITH_MODIFIERS = [
        *[
            "TINYINT(1)",
            "TINYINT UNSIGNED",
            "INT UNSIGNED",
            "INT(5) ZEROFILL",
            "BIGINT UNSIGNED",
            "DECIMAL(10,2)",
            "DECIMAL(65,30)",
            "FLOAT(7,2)",
            "DOUBLE(10,2)",
        ],
        *["BIT(8)", "BIT(64)", "CHAR(4)", "VARCHAR(4)", "VARCHAR(40)", "VARCHAR(40) CHARACTER SET latin1", "VARCHAR(40) CHARACTER SET utf8mb3"],
        *["VARCHAR(40) COLLATE utf8mb4_bin", "BINARY(16)", "VARBINARY(16)", "TIME(6)", "DATETIME(3)", "DATETIME(6)", "TIMESTAMP(3)", "TIMESTAMP(6)"],
        *["ENUM('N','Y')", "ENUM('0','1')", "SET('a','b')", "JSON", "YEAR", "GEOMETRY"],
    ]
    # Each type has a topic in the server's help.
    LISTED = "SELECT t.name FROM mysql.help_topic t JOIN mysql.help_category c USING (help_category_id) WHERE c.name = 'Data Types' ORDER BY 1"

    def __init__(self, servers):
        super().__init__(self.start(servers))
        self.connection = servers.enter_context(mysql.connector.connect(**LOGIN, port=self.port, database="shop", autocommit=True, charset="utf8mb4"))
        self.execute("ALTER DATABASE shop CHARACTER SET utf8mb4")
        self.execute("SET time_zone = '+00:00'")

    def start(self, servers):
        return servers.start("mysql", "MYSQL_PORT")

    def execute(self, statement, parameters=None):
        with self.connection.cursor() as cursor:
            cursor.execute(statement, parameters)

    def rows(self, query):
        with self.connection.cursor() as cursor:
            cursor.execute(query)
            return cursor.fetchall()

    def columns(self):
        listed = [name.removesuffix(" DATA TYPE").removesuffix(" Data Type") for (name,) in self.rows(self.LISTED) if name != "SERIAL"]
        by_type = {}
        for column in filter(self.can_create, listed + self.WITH_MODIFIERS):
            self.execute(f"CREATE TEMPORARY TABLE candidate (v {column})")
            ((_, column_type, collation, *_),) = self.rows("SHOW FULL COLUMNS FROM candidate")
            self.execute("DROP TABLE candidate")
            # Synonyms count once, under the server's own name if that is listed.
            kind = (column_type, collation, column == "JSON")
            if kind not in by_type or column_type.upper().startswith(column):
                by_type[kind] = column
        return list(by_type.values())

    def candidates(self, column):
        return POOL + [Decimal(number) for number in NUMBERS if "e" not in number]

    def base_type(self, column):
        table = self.create_table(column, is_keyed=False)
        return re.match(r"\w+", self.rows(f"SHOW COLUMNS FROM {table} LIKE 'v'")[0][1])[0]

    def read(self, table, column, spellings):
        name = self.base_type(column)
        is_binary = name.endswith(("binary", "blob")) or name.startswith("geom")
        # The server prints a FLOAT with six digits only.
        exact = {"float": "CAST(v AS DOUBLE)", "bit": "BIN(v)"}.get(name, "v")
        stored = {}
        for row_id, data in self.rows(f"SELECT id, {'HEX(v)' if is_binary else f'HEX(CONVERT(CONCAT({exact}) USING utf8mb4))'} FROM {table}"):
            if data is None:
                stored[row_id] = None
            elif is_binary:
                stored[row_id] = bytes.fromhex(data)
            else:
                stored[row_id] = mysql_value(bytes.fromhex(data).decode(), name, column, spellings)
        return stored


def mysql_value(text, name, column, spellings):
    opaque = Opaque(text, spellings.get(text, frozenset()))
    if name == "float":
        return Float32.nearest(text)
    if name == "bit":
        return Bits(text.zfill(int((re.findall(r"\d+", column) or ["1"])[0])))
    if name.endswith("int") or name == "decimal":
        value = Decimal(text)
    elif name == "double":
        value = float(text)
    elif name == "year":
        value = Year(int(text))
    elif name in ("date", "time", "datetime", "timestamp"):
        value = moment(text + "Z" if name == "timestamp" else text) or opaque
    elif name == "char":
        value = Padded(text)
    elif name.endswith("text") or name in ("varchar", "enum"):
        value = text
    else:
        value = opaque
    return Printed(value, text)


class Mariadb(Mysql):
    url = "jdbc:mariadb://127.0.0.1:{port}/shop?useSSL=false"
    LISTED = f"SELECT UPPER(plugin_name) FROM information_schema.plugins WHERE plugin_type = 'DATA TYPE' UNION ({Mysql.LISTED})"

    def start(self, servers):
        return servers.start("mariadb", "MARIADB_PORT")
