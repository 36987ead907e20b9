//! Compiles the .proto files with protox: no protoc binary is needed.

use prost::Message as _;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files: Vec<_> = std::fs::read_dir("weir/v1")?
        .chain(std::fs::read_dir("weir/jvm")?)
        .map(|entry| entry.map(|e| e.path()))
        .collect::<Result<_, _>>()?;
    println!("cargo:rerun-if-changed=weir");
    let descriptors = protox::compile(&files, ["."])?;
    let out = std::path::PathBuf::from(std::env::var("OUT_DIR")?);
    // Every client decodes these at its start, and comments would be most of that work.
    let mut embedded = descriptors.clone();
    for file in &mut embedded.file {
        file.source_code_info = None;
    }
    std::fs::write(out.join("descriptors.bin"), embedded.encode_to_vec())?;
    tonic_prost_build::configure()
        .bytes(".weir.v1.BatchData")
        .bytes(".weir.v1.OperatorState")
        .bytes(".weir.v1.InFlight")
        .bytes(".weir.v1.Audit")
        .bytes(".weir.v1.SourcePositions")
        .bytes(".weir.v1.PendingOutput")
        .boxed(".weir.v1.JobGraph.replay")
        .boxed(".weir.v1.JobGraph.java")
        .boxed(".weir.v1.JobGraph.ledger")
        .boxed(".weir.v1.Source.jar")
        .boxed(".weir.v1.Source.resumed_positions")
        .boxed(".weir.v1.Sink.jar")
        .bytes(".weir.v1.Expr.physical")
        .bytes(".weir.v1.RaftStepRequest")
        // These have secrets.
        .skip_debug([
            ".weir.jvm.OpenAttempt",
            ".weir.jvm.S3",
            ".weir.jvm.ResolvedJar",
            ".weir.jvm.ResolvedTable",
            ".weir.jvm.Question",
            ".weir.jvm.Databases",
        ])
        .btree_map(".")
        .compile_fds(descriptors)?;
    Ok(())
}
