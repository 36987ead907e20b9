"""Prepares Python code and notebooks for a cluster. The `weir` binary runs these modules; they are not a public API."""


class DeployError(Exception):
    """A mistake in the user's files. The message is shown as it is."""
