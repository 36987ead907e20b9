//! A table of the service.

use std::time::Duration;

use arrow::datatypes::{DataType, Field};
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{
    DeleteRequest, PutRequest, ScalarAttributeType, TableDescription, TableStatus, WriteRequest,
};
use weir_connectors_api::options::quoted;
use weir_connectors_batching::{Destination, Entry, Sent};
use weir_connectors_support::aws::{AwsOptions, Class, Failure, ask_if_allowed};
use weir_dataflow::{Error, Result};

use super::SYSTEM;
use super::item::{Change, item_json};

/// A column that is declared to be of the key.
#[derive(Debug, Clone)]
pub(super) struct KeyColumn {
    name: String,
    attribute_type: Option<ScalarAttributeType>,
}

impl KeyColumn {
    pub(super) fn new(field: &Field) -> Self {
        let attribute_type = match field.data_type() {
            DataType::Utf8 | DataType::Date32 | DataType::Timestamp(..) => {
                Some(ScalarAttributeType::S)
            }
            DataType::Binary => Some(ScalarAttributeType::B),
            DataType::Boolean | DataType::List(_) | DataType::Map(..) | DataType::Struct(_) => None,
            _ => Some(ScalarAttributeType::N),
        };
        Self {
            name: field.name().clone(),
            attribute_type,
        }
    }
}

/// The client, and which table it is for.
pub(super) struct Table {
    client: Client,
    name: String,
    region: String,
    /// Its status was CREATING when the sink opened.
    is_creating: bool,
}

impl Table {
    /// Also looks whether the table has the key that is declared for it.
    pub(super) async fn connect(
        name: String,
        aws: AwsOptions,
        key: Vec<KeyColumn>,
        timeout: Duration,
    ) -> Result<Self> {
        let (config, region) = crate::requests::config(&aws, timeout).await?;
        let mut table = Self {
            client: Client::new(&config),
            name,
            region,
            is_creating: false,
        };
        let call = || {
            let request = table.client.describe_table();
            request.table_name(&table.name).send()
        };
        let answer = ask_if_allowed(call).await.map_err(|failure| {
            let context = format!("cannot access {}", Destination::name(&table));
            failure.into_error(SYSTEM, &context)
        })?;
        if let Some(description) = answer.and_then(|answer| answer.table) {
            table.check_key(&description, &key)?;
            table.is_creating = description.table_status() == Some(&TableStatus::Creating);
        }
        Ok(table)
    }

    fn check_key(&self, table: &TableDescription, declared: &[KeyColumn]) -> Result<()> {
        let types = table.attribute_definitions();
        let elements = table.key_schema().iter();
        let names = Vec::from_iter(elements.map(|element| element.attribute_name()));
        let mismatch = |what: String| {
            let columns = names.join(", ");
            Err(Error::Config(format!(
                "dynamodb: {} has the key {}, {what}; declare PRIMARY KEY ({columns}) NOT \
                 ENFORCED with matching column types",
                Destination::name(self),
                quoted(names.iter().copied()),
            )))
        };
        // Without a declared key the service finds out which attributes are missing.
        if declared.is_empty() {
            return Ok(());
        }
        let mut given: Vec<&str> = declared.iter().map(|column| column.name.as_str()).collect();
        let mut wanted = names.clone();
        given.sort_unstable();
        wanted.sort_unstable();
        if given != wanted {
            return mismatch(format!("not {}", quoted(given.into_iter())));
        }
        for column in declared {
            let wanted = types
                .iter()
                .find(|known| known.attribute_name() == column.name);
            let wanted = wanted.map(|known| known.attribute_type());
            if wanted != column.attribute_type.as_ref() {
                return mismatch(format!(
                    "and '{}' has type {} in DynamoDB, but the column maps to {}",
                    column.name,
                    wanted.map_or("?", ScalarAttributeType::as_str),
                    column.attribute_type.as_ref().map_or(
                        "a type that is not allowed in a key",
                        ScalarAttributeType::as_str
                    )
                ));
            }
        }
        Ok(())
    }
}

fn request(change: &Change) -> WriteRequest {
    let request = WriteRequest::builder();
    match change.clone() {
        Change::Put(item) => {
            let put = PutRequest::builder().set_item(Some(item)).build();
            request.set_put_request(put.ok()).build()
        }
        Change::Delete(key) => {
            let delete = DeleteRequest::builder().set_key(Some(key)).build();
            request.set_delete_request(delete.ok()).build()
        }
    }
}

impl Destination for Table {
    type Content = Change;

    async fn send(&self, batch: &[Entry<Change>]) -> Sent {
        let requests: Vec<WriteRequest> =
            batch.iter().map(|entry| request(&entry.content)).collect();
        let call = self.client.batch_write_item();
        let call = call.request_items(&self.name, requests.clone());
        let answer = call.send().await;
        let answer =
            answer.map_err(|error| Failure::of_call(&error).while_creating(self.is_creating))?;
        let unprocessed = answer
            .unprocessed_items()
            .and_then(|all| all.get(&self.name));
        let unprocessed = unprocessed.map_or(&[][..], Vec::as_slice);
        let failure = Failure {
            class: Class::Throttled,
            code: "UnprocessedItems".to_owned(),
            message: "the table is throttling writes".to_owned(),
        };
        let mut failed = Vec::new();
        for request in unprocessed {
            match requests.iter().position(|sent| sent == request) {
                Some(place) => failed.push((place, failure.clone())),
                // It came back in other words. Writing all of them again does no harm.
                None => return Err(failure),
            }
        }
        failed.sort_by_key(|(place, _)| *place);
        Ok(failed)
    }

    fn name(&self) -> String {
        format!("table '{}' in {}", self.name, self.region)
    }

    fn dead_letter(&self, content: &Change) -> serde_json::Value {
        match content {
            Change::Put(item) => serde_json::json!({"put": item_json(item)}),
            Change::Delete(key) => serde_json::json!({"delete": item_json(key)}),
        }
    }
}
