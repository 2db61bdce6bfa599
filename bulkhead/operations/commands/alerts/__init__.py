"""Commands for Alertmanager. They need no lock, so that they work while etcd is down."""
