"""The status of the application servers, their pools and their traffic."""
