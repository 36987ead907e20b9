//! Loads a file from `examples/` and points it at the services of a test.
//!
//! Only addresses, credentials and intervals can be replaced, so the tables and the query run as
//! published. A replacement that matches nothing panics.

use std::path::Path;

use weir_tests::aws::access;

/// The SQL script of an example.
pub struct Example {
    name: &'static str,
    script: String,
}

impl Example {
    /// Reads `examples/{name}`.
    pub fn load(name: &'static str) -> Self {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples");
        let script = std::fs::read_to_string(examples.join(name))
            .unwrap_or_else(|error| panic!("cannot read examples/{name}: {error}"));
        Self { name, script }
    }

    /// Points the AWS tables at a loopback endpoint, with dummy credentials.
    pub fn aws_endpoint(self, endpoint: &str) -> Self {
        self.replace("'aws.region' = 'us-east-1'", &access(endpoint))
    }

    /// Replaces the Glue catalog and its warehouse.
    pub fn iceberg_catalog(self, options: &str) -> Self {
        self.replace("'client.region' = 'us-east-1',", "")
            .replace("'warehouse' = 's3://my-bucket/warehouse',", "")
            .replace("'catalog-type' = 'glue'", options)
    }

    pub fn kafka_brokers(self, brokers: &str) -> Self {
        self.replace("'localhost:9092'", &format!("'{brokers}'"))
    }

    /// Replaces the bucket with another location, such as `s3://weir` or `file:///tmp/test`.
    pub fn bucket(self, location: &str) -> Self {
        self.replace("'s3://my-bucket/", &format!("'{location}/"))
    }

    /// The examples are written for applications, which need no such setting. The tests run them as plain jobs.
    pub fn checkpoints_in(mut self, location: &str) -> Self {
        let setting = format!("SET 'execution.checkpointing.dir' = '{location}/checkpoints';\n");
        self.script.insert_str(0, &setting);
        self
    }

    pub fn checkpoint_interval(self, interval: &str) -> Self {
        let setting = |value| format!("'execution.checkpointing.interval' = '{value}'");
        self.replace(&setting("1 min"), &setting(interval))
    }

    pub fn script(&self) -> &str {
        &self.script
    }

    fn replace(mut self, from: &str, to: &str) -> Self {
        assert!(
            self.script.contains(from),
            "examples/{} does not contain {from}",
            self.name
        );
        self.script = self.script.replace(from, to);
        self
    }
}
