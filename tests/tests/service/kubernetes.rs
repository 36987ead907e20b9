//! The Helm chart, the operator and the pod provisioner on a real Kubernetes API server.
//!
//! The job manager and the operator use the tokens of the chart's service accounts, so these tests
//! also show that the chart's RBAC rules are sufficient.

mod backfill;
mod kinds;
mod ledger;
mod life_cycle;
mod namespaces;
mod obstacles;
mod recovery;
mod release;
