"""Worker hosts: their queues, processes and drains."""
