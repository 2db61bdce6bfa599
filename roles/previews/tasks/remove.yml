---
- name: Delete the previews and their builder's caches
  ansible.builtin.shell:
    cmd: |
      set -e
      [ ! -e /usr/local/lib/bulkhead/preview ] || /usr/local/lib/bulkhead/preview clear
      cd {{ __previews_units }}
      for unit in bulkhead-preview-front.service bulkhead-previews.timer; do
          [ ! -e $unit ] || systemctl disable --now $unit
      done
      nft destroy table inet bulkhead_previews
      rm -rf previews.slice previews-.slice.d bulkhead-preview* bulkhead-build-_preview-.service.d \
          nftables.service.d/bulkhead-previews.conf {{ __previews_state }} {{ __previews_directory }} \
          /etc/bulkhead/build-_preview.nft /usr/local/lib/bulkhead/preview /usr/local/lib/bulkhead/build-preview
      systemctl daemon-reload
      rm /etc/bulkhead/previews.json
  changed_when: true
