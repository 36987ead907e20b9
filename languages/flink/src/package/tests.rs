use std::fs;
use std::io::{Cursor, Write};

use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::*;

const MANIFEST: (&str, &[u8]) = (
    "META-INF/MANIFEST.MF",
    b"Manifest-Version: 1.0\r\nMain-Class: com.example.jo\r\n bs.Main\r\n\r\n",
);
const MAIN: &str = "com/example/jobs/Main.class";

fn zip(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        zip.start_file(*name, SimpleFileOptions::default()).unwrap();
        zip.write_all(content).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn inspect(name: &str, entries: &[(&str, &[u8])]) -> Package {
    Package::inspect_reader(name, Cursor::new(zip(entries))).unwrap()
}

fn version(entries: &[(&str, &[u8])]) -> Option<String> {
    inspect("app.jar", &[&[MANIFEST], entries].concat()).flink_version
}

fn pom(artifact: &str, version: &str) -> Vec<u8> {
    format!(
        "<project><properties><base>{version}</base><v>${{base}}</v><empty/></properties><dependencies>\
         <dependency><groupId>org.apache.flink</groupId><artifactId>{artifact}</artifactId><version>${{v}}</version>\
         <exclusions><exclusion><groupId>x</groupId></exclusion></exclusions></dependency></dependencies></project>"
    )
    .into_bytes()
}

#[test]
fn the_main_class_may_span_lines_and_program_class_takes_precedence() {
    assert_eq!(
        inspect("app.jar", &[MANIFEST]).main_class.unwrap(),
        "com.example.jobs.Main"
    );
    let both = (MANIFEST.0, &b"Main-Class: A\nprogram-class: B\n"[..]);
    assert_eq!(inspect("app.jar", &[both]).main_class.unwrap(), "B");
    let library = inspect("app.jar", &[(MAIN, b""), ("helper.py", b"")]);
    assert_eq!((library.kind, library.main_class), (PackageKind::Jar, None));
}

#[test]
fn the_newest_version_in_the_poms_counts() {
    let own = pom("flink-streaming-java", "1.19.1");
    let library = pom("flink-core", "1.12.0");
    let cdc = pom("flink-connector-mysql-cdc", "3.2.0");
    let entries = [
        ("META-INF/maven/a/library/pom.xml", &library[..]),
        ("META-INF/maven/a/app/pom.xml", &own),
        ("META-INF/maven/a/cdc/pom.xml", &cdc),
        ("META-INF/maven/a/broken/pom.xml", b"<flink"),
        (
            "META-INF/maven/org.apache.flink/flink-shaded-guava/pom.properties",
            b"version=31.1-jre-17.0",
        ),
    ];
    assert_eq!(version(&entries).unwrap(), "1.19");
    let connector = (
        "META-INF/maven/org.apache.flink/flink-connector-kafka/pom.properties",
        &b"version=4.0.0-2.0\n"[..],
    );
    assert_eq!(version(&[connector]).unwrap(), "2.0");
}

#[test]
fn without_a_pom_the_classes_of_the_program_decide() {
    let old = &b"Lorg/apache/flink/streaming/api/windowing/time/Time;"[..];
    let new = &b"org/apache/flink/util/ParameterTool"[..];
    let old_open =
        &b"\x01\x00\x04open\x01\x00\x31(Lorg/apache/flink/configuration/Configuration;)V"[..];
    assert_eq!(version(&[(MAIN, old)]).unwrap(), "1.20");
    assert_eq!(
        version(&[(MAIN, b""), ("com/example/util/Parse.class", old_open)]).unwrap(),
        "1.20"
    );
    assert_eq!(
        version(&[(MAIN, new), ("org/library/Sink.class", old)]).unwrap(),
        "2.3"
    );
    assert_eq!(
        version(&[
            (MAIN, new),
            (
                "META-INF/maven/a/library/pom.xml",
                &pom("flink-core", "1.12.0")
            )
        ])
        .unwrap(),
        "2.3"
    );
    assert_eq!(
        version(&[(MAIN, b"org/apache/flink/api/common/functions/MapFunction")]),
        None
    );
}

#[test]
fn a_python_zip_has_the_version_of_its_requirements_or_jars() {
    let script = ("main.py", &b""[..]);
    let jar = zip(&[(
        "META-INF/maven/a/app/pom.xml",
        &pom("flink-sql-connector-kinesis", "5.0.0-1.20"),
    )]);
    let package = inspect(
        "app.zip",
        &[
            script,
            ("__MACOSX/._main.py", b""),
            ("lib/dependencies.jar", &jar),
        ],
    );
    assert_eq!(
        (package.kind, package.python_files),
        (PackageKind::Python, vec!["main.py".to_owned()])
    );
    assert_eq!(package.flink_version.unwrap(), "1.20");
    let named = inspect(
        "app.zip",
        &[
            script,
            ("lib/flink-sql-connector-kafka-3.2.0-1.19.jar", b""),
        ],
    );
    assert_eq!(named.flink_version.unwrap(), "1.19");
    let required = inspect(
        "app.zip",
        &[
            script,
            ("requirements.txt", b"boto3\napache-flink==2.1.0\n"),
        ],
    );
    assert_eq!(required.flink_version.unwrap(), "2.1");
}

#[test]
fn other_files_are_refused() {
    let inspect = |content: &[u8]| Package::inspect_reader("app.jar", Cursor::new(content));
    let jar = zip(&[MANIFEST]);
    assert!(matches!(inspect(b""), Err(PackageError::Invalid { .. })));
    assert!(matches!(
        inspect(&jar[..jar.len() / 2]),
        Err(PackageError::Invalid { .. })
    ));
    assert!(matches!(
        inspect(&zip(&[("README.md", b"")])),
        Err(PackageError::NoProgram { .. })
    ));
}

#[test]
fn extraction_stays_within_its_directory_and_size() {
    let scratch = tempfile::tempdir().unwrap();
    let (file, dir) = (scratch.path().join("app.zip"), scratch.path().join("out"));
    let attempt = |content: Vec<u8>| {
        fs::write(&file, content).unwrap();
        extract::extract_at_most(&file, &dir, 10).map_err(|error| error.to_string())
    };
    attempt(zip(&[("lib/a.py", b"12345"), ("b.py", b"12345")])).unwrap();
    assert_eq!(fs::read(dir.join("lib/a.py")).unwrap(), b"12345");
    assert!(
        attempt(zip(&[("a", b"12345"), ("b", b"123456")]))
            .unwrap_err()
            .contains("more than 10 bytes")
    );
    assert!(
        attempt(zip(&[("../escaped", b"")]))
            .unwrap_err()
            .contains("outside")
    );
    assert!(!scratch.path().join("escaped").exists());
    let mut link = ZipWriter::new(Cursor::new(Vec::new()));
    link.add_symlink("link", "..", SimpleFileOptions::default())
        .unwrap();
    assert!(
        attempt(link.finish().unwrap().into_inner())
            .unwrap_err()
            .contains("symbolic link")
    );
}

#[test]
fn without_a_main_class_the_first_package_counts_even_below_a_library_prefix() {
    let old = &b"org/apache/flink/streaming/api/functions/sink/SinkFunction"[..];
    let new = &b"org/apache/flink/util/ParameterTool"[..];
    let entries = [
        ("org/apache/example/job/Main.class", old),
        ("org/apache/library/Tool.class", new),
    ];
    assert_eq!(inspect("app.jar", &entries).flink_version.unwrap(), "1.20");
}

#[test]
fn a_format_released_separately_has_the_version_in_its_suffix() {
    let format = pom("flink-avro-glue-schema-registry", "5.0.0-1.20");
    assert_eq!(
        version(&[("META-INF/maven/a/app/pom.xml", &format)]).unwrap(),
        "1.20"
    );
}

#[test]
fn a_connector_has_the_version_of_the_package_of_its_table_factory() {
    let entries: [(&str, &[u8]); 3] = [
        ("com/google/Library.class", b""),
        (
            "META-INF/services/org.apache.flink.table.factories.Factory",
            b"# License\norg.apache.lake.flink.Factory\n",
        ),
        (
            "org/apache/lake/flink/Source.class",
            b"org/apache/flink/streaming/api/functions/source/SourceFunction",
        ),
    ];
    assert_eq!(inspect("lake.jar", &entries).flink_version.unwrap(), "1.20");
}
