//! Compiles the messages of job graph version 1, which are no part of Weir's interface.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=src/expression/version1.proto");
    let descriptors = protox::compile(["version1.proto"], ["src/expression"])?;
    Ok(tonic_prost_build::configure().compile_fds(descriptors)?)
}
