---
argument_specs:
  main:
    short_description: Encrypted backups of the files on volumes
    description:
      - restic takes an incremental backup each day. It runs on the volume's filer, or else on the first host that
        mounts the volume.
      - The backups are stored in the same place as database backups. A host that stores them runs restic's REST server
        (C(tasks_from=repository)). Each volume has its own login there, and the host never has the encryption key.
    options:
      volume_backups_volumes:
        type: list
        elements: dict
        default: []
        no_log: true
        description: The volumes that this host backs up, from the filter C(volume_backups).
      volume_backups_user:
        type: str
        default: ""
        description: User that reads the volumes. Without one, it is root.
      volume_backups_hour:
        type: int
        default: 3
        description: Hour of the daily backup. Uploads are backed up hourly.
      volume_backups_kept_days:
        type: int
        default: 0
        description: Days for which backups are kept. With 0 they are 35, or down to 7 on a disk that fills up.
      volume_backups_sample_megabytes:
        type: int
        default: 2000
        description: Maximum size that a drill restores from each volume.
      volume_backups_drill_calendar:
        type: str
        default: Sun *-*-* 05:00:00 UTC
        description: >-
          Schedule of the drill that restores and verifies a sample of each volume, in systemd's OnCalendar format.
      volume_backups_packages:
        type: list
        elements: str
        default: []
        description: Packages that check restored repositories.
      volume_backups_ca_file:
        type: str
        default: /etc/bulkhead/pki/ca.crt
        description: File with the CA of the backup repository. Empty if Debian trusts it.
      volume_backups_logins:
        type: str
        default: ""
        no_log: true
        description: Logins of the volumes at a host that stores the backups, from the filter C(volume_logins).
      volume_backups_repository_directory:
        type: str
        default: /var/lib/pgbackrest/volumes
        description: Directory of the backups on a host that stores them.
      volume_backups_port:
        type: int
        default: 8433
        description: Port on which a repository host listens.
