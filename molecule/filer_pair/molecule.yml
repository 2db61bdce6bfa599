---
# nfs1 and nfs2 replicate volume2, and nfs3 has volume1 alone. app1 mounts both. core1 has everything else, and the
# users' clients.
scenario:
  name: filer_pair
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_nfs_server.py
  options:
    # The tests share the pair, so a failure would fail the later ones too.
    exitfirst: true
    # Shows the pauses.
    capture: "no"
