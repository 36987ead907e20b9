//! Services, methods, messages, fields and enum values, from the reflection service.

use std::path::Path;

use prost::Message;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use weir_proto::transport::connect;

use super::Items;
use crate::compatibility::release::{entries, name};
use crate::compatibility::site::Site;

pub fn list(source: &Path) -> Items {
    let site = Site::with_cluster();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut items = Items::new();
    for path in entries(&source.join("proto/weir/v1")) {
        let file = format!("weir/v1/{}", name(&path));
        for bytes in runtime
            .block_on(reflect(&site.address, file))
            .unwrap_or_default()
        {
            add_file(&mut items, &FileDescriptorProto::decode(&*bytes).unwrap());
        }
    }
    items
}

async fn reflect(address: &str, file: String) -> Option<Vec<Vec<u8>>> {
    let request = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::FileByFilename(file)),
    };
    let mut client = ServerReflectionClient::new(connect(address, None).unwrap());
    let call = client.server_reflection_info(futures::stream::iter([request]));
    let response = call.await.ok()?.into_inner().message().await.ok()??;
    match response.message_response? {
        MessageResponse::FileDescriptorResponse(files) => Some(files.file_descriptor_proto),
        _ => None,
    }
}

fn add_file(items: &mut Items, file: &FileDescriptorProto) {
    let package = file.package();
    let stream = |streaming: bool| if streaming { "stream " } else { "" };
    for service in &file.service {
        for method in &service.method {
            items.insert(format!(
                "rpc {package}.{}.{} ({}{}) returns ({}{})",
                service.name(),
                method.name(),
                stream(method.client_streaming()),
                method.input_type(),
                stream(method.server_streaming()),
                method.output_type()
            ));
        }
    }
    add_types(items, package, &file.message_type, &file.enum_type);
}

fn add_types(
    items: &mut Items,
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
) {
    for enumeration in enums {
        for value in &enumeration.value {
            let (name, number) = (value.name(), value.number());
            items.insert(format!(
                "enum {scope}.{}.{name} = {number}",
                enumeration.name()
            ));
        }
    }
    for message in messages {
        let path = format!("{scope}.{}", message.name());
        items.insert(format!("message {path}"));
        for field in &message.field {
            let kind = match field.type_name() {
                "" => field.r#type().as_str_name(),
                name => name,
            };
            let oneof = field.oneof_index.map_or_else(String::new, |index| {
                format!(" oneof {}", message.oneof_decl[index as usize].name())
            });
            let (name, number) = (field.name(), field.number());
            let label = field.label().as_str_name();
            items.insert(format!(
                "field {path}.{name} = {number} {label} {kind}{oneof}"
            ));
        }
        add_types(items, &path, &message.nested_type, &message.enum_type);
    }
}
