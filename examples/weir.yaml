# A cluster on one host. Every process and client command uses this file:
#
#   weir cluster jobmanager --config weir.yaml
#   weir cluster taskmanager --config weir.yaml     # start as many as you need
#   weir job list --config weir.yaml
#
# Relative paths start in the working directory of the process.
# All keys are described in docs/reference/configuration.md.

# The job manager serves /metrics on this port. Task managers use 9250, 9251 and so on.
metrics_address: 127.0.0.1:9249

jobmanager:
  bind: 127.0.0.1:6123
  data_dir: weir-data/jobmanager

taskmanager:
  jobmanagers: [127.0.0.1:6123]
  slots: 4
  memory_bytes: 640 mb
  data_dir: weir-data/taskmanager
  # Gives each task manager its own subdirectory of data_dir and its own metrics port.
  shared_host: true

job_defaults:
  execution.checkpointing.interval: 10 s
  execution.checkpointing.dir: weir-data/checkpoints
  execution.checkpointing.savepoint-dir: weir-data/savepoints
