"""The process that runs the Python functions of one operator subtask. A task manager starts it; see `main`."""
