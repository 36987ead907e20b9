//! Queries give Flink's rows.

mod cases;
mod evicting;
mod frames;
mod nexmark_cluster;
mod nexmark_embedded;
mod nexmark_rescaled;
mod nexmark_restored;
mod versions;
