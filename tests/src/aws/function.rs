//! Functions for a Lambda emulator that runs them.

use std::process::Command;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

/// Makes a function of Python code, whose entry is `handler(event, context)`.
pub fn create_function(endpoint: &str, name: &str, code: &str) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("code.py"), code)?;
    let mut zip = Command::new("python3");
    zip.args(["-m", "zipfile", "-c", "code.zip", "code.py"]);
    let zipped = zip.current_dir(folder.path()).status()?;
    anyhow::ensure!(zipped.success(), "python3 cannot make an archive");
    let archive = std::fs::read(folder.path().join("code.zip"))?;
    let request = json!({
        "FunctionName": name,
        "Runtime": "python3.14",
        "Role": "arn:aws:iam::000000000000:role/r",
        "Handler": "code.handler",
        "Timeout": 30,
        "Code": {"ZipFile": STANDARD.encode(archive)},
    });
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let call = reqwest::Client::new().post(format!("{endpoint}/2015-03-31/functions"));
        let call = call.timeout(Duration::from_secs(30)).json(&request);
        let answer = call.send().await?;
        let status = answer.status();
        let text = answer.text().await?;
        anyhow::ensure!(
            status.is_success(),
            "cannot make a function: {status}: {text}"
        );
        Ok(())
    })
}
