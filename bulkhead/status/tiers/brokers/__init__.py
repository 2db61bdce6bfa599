"""The status of the brokers and their queues."""
