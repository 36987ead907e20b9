//! The command line of `make simulate`.

fn main() -> anyhow::Result<()> {
    weir_simulation::main()
}
