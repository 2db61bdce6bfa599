---
# The volumes that this host backs up. Without any, the role removes what it had written before.
volume_backups_volumes: []

# A filer reads its own disks as root. On other hosts, root may have no access to a volume, so this user reads it.
volume_backups_user: ""

# For volumes without uploads, which are backed up hourly. An hour after the databases' backup: a restored database
# needs every file that existed at its time, and a later backup has them.
volume_backups_hour: 3

# The same retention as for database backups. 0: 35 days, and down to 7 while a backup host is short of space.
volume_backups_kept_days: 0

# Each week, a drill restores and verifies random directories, up to this size per volume.
volume_backups_sample_megabytes: 2000

# Schedule of that drill, in systemd's OnCalendar format. It starts after the database drill.
volume_backups_drill_calendar: Sun *-*-* 05:00:00 UTC

# For git and hg, which check restored repositories.
volume_backups_packages: []

# CA of the backup repository, if Debian does not trust it.
volume_backups_ca_file: /etc/bulkhead/pki/ca.crt

# On a host that stores the backups: the volumes' logins in htpasswd format, the directory and the port.
volume_backups_logins: ""
volume_backups_repository_directory: /var/lib/pgbackrest/volumes
volume_backups_port: 8433
