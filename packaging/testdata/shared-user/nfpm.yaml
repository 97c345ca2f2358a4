# The package of the last release whose units shared the user waltz.
contents:
  - { src: dist/waltz, dst: /usr/bin/waltz }
  - { src: packaging/testdata/shared-user/systemd/*.service, dst: /usr/lib/systemd/system/ }
  - { src: packaging/testdata/shared-user/etc/*.yaml, dst: /etc/waltz/, type: config|noreplace }
  - { dst: /etc/waltz/sinks, type: dir }
scripts:
  postinstall: packaging/testdata/shared-user/postinst
  preremove: packaging/testdata/shared-user/prerm
