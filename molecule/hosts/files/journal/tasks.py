from retrying import record as record
