# The Debian package. scripts/dist.sh sets the variables.
name: waltz
arch: ${ARCH}
version: ${VERSION} # nfpm writes -dev as ~dev, which dpkg sorts before the release
section: database
maintainer: The Waltz authors
homepage: https://github.com/waltz-log/waltz
license: Apache-2.0
description: |
  replicated write-ahead log for event sourcing
  Services append transactions under optimistic locks. Waltz applies each one
  exactly once to materialized views in PostgreSQL, MySQL, MariaDB or SQLite.
depends: [adduser]
umask: 0o022
# A change of a file in packaging/etc, even of a comment, makes dpkg ask every operator who has edited
# it, and stops an unattended upgrade.
contents:
  - { src: "dist/linux_${ARCH}/waltz", dst: /usr/bin/waltz, expand: true }
  - { src: packaging/systemd/*, dst: /usr/lib/systemd/system/ }
  - { src: packaging/etc/*.yaml, dst: /etc/waltz/, type: config|noreplace }
  - { dst: /etc/waltz/sinks, type: dir }
  - { src: packaging/prometheus/waltz.rules.yaml, dst: /usr/share/waltz/prometheus/waltz.rules.yaml }
  - { src: packaging/grafana/waltz.json, dst: /usr/share/waltz/grafana/waltz.json }
  - { src: packaging/nginx/waltz.conf, dst: /usr/share/waltz/nginx/waltz.conf }
  - { src: LICENSE, dst: /usr/share/doc/waltz/copyright }
  - { src: "dist/linux_${ARCH}/THIRD_PARTY_LICENSES", dst: /usr/share/doc/waltz/THIRD_PARTY_LICENSES, expand: true }
  - { src: packaging/deb/separate-users, dst: /usr/share/waltz/separate-users, file_info: { mode: 0o755 } }
scripts:
  preinstall: packaging/deb/preinst
  postinstall: packaging/deb/postinst
  preremove: packaging/deb/prerm
  postremove: packaging/deb/postrm
