//! Runs the `weir app` commands of the README against a service.

use weir_tests::eventually::eventually;
use weir_tests::service::{Service, TIMEOUT};

use crate::manual::page::{Page, repository};
use crate::service::QUICK;

#[test]
fn the_commands_of_the_readme_work() {
    let service = Service::with_conf(&QUICK).unwrap();
    for path in ["examples/orders.yaml", "examples/orders.sql"] {
        service.write(path, std::fs::read(repository().join(path)).unwrap());
    }
    let blocks = Page::read("README.md").blocks;
    let lines = blocks.iter().flat_map(|block| block.code.lines());
    let commands = lines.filter_map(|line| line.split('#').next()?.strip_prefix("weir app "));
    // The reader supplies `app.jar`. The tests in `hosted::applications` deploy jars.
    for command in commands.filter(|command| !command.contains("app.jar")) {
        let mut arguments: Vec<&str> = command.split_whitespace().collect();
        if arguments.last() == Some(&"--follow") {
            arguments.pop();
            eventually("the log has a row of the print sink", TIMEOUT, || {
                service.app(&arguments).fine().contains("+I[").then_some(())
            })
            .unwrap();
        } else {
            let output = service.app(&arguments);
            let fits = output.fine().lines().all(|line| line.len() <= 80);
            assert!(fits || arguments[0] == "status", "{output:?}");
        }
    }
    let history = service.app_json(&["history", "orders"]);
    let operations = history["operations"].as_array().unwrap().iter();
    let kinds: Vec<_> = operations.map(|it| it["kind"].as_str().unwrap()).collect();
    for kind in ["UPDATE", "ROLLBACK", "STOP"] {
        assert!(kinds.contains(&kind), "{history}");
    }
}
