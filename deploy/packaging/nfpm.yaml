# The Debian package, for nFPM. `deploy/package` sets the variables, and runs it in a folder where `files` has the
# files of the archive.
name: unum
version: ${VERSION}
arch: ${ARCHITECTURE}
section: database
# Debian wants an address. The domain .invalid says that there is none to write to.
maintainer: The Unum authors <maintainers@unum.invalid>
priority: optional
description: |
  replicated database that holds one integer
  Every node has a copy, answers reads and writes on its own, and gossips
  until all copies agree. It is for a value that must be readable everywhere,
  even in a network partition: a kill switch, a limit, a rollout percentage.
depends: ['${DEPENDS}', systemd | systemd-sysusers, systemd | systemd-tmpfiles]
# For clients such as `unum get https://…`.
recommends: [ca-certificates]
contents:
  - {src: files/bin/unum, dst: /usr/bin/unum}
  - {src: files/lib/systemd/system, dst: /usr/lib/systemd/system/}
  - {src: files/lib/sysusers.d/unum.conf, dst: /usr/lib/sysusers.d/}
  - {src: files/lib/tmpfiles.d/unum.conf, dst: /usr/lib/tmpfiles.d/}
  - {src: files/lib/unum/maintenance, dst: /usr/lib/unum/}
  - {src: changelog.gz, dst: /usr/share/doc/unum/}
  - {src: files/share/doc/unum/unum.default, dst: /etc/default/unum, type: config}
  - {src: files/share/doc/unum/LICENSE, dst: /usr/share/doc/unum/copyright}
  - {src: files/share/doc/unum/NOTICES.txt, dst: /usr/share/doc/unum/}
  - {src: files/share/doc/unum/deploy, dst: /usr/share/doc/unum/deploy, type: tree}
  - {src: unum.1.gz, dst: /usr/share/man/man1/}
  - {src: files/share/bash-completion/completions/unum, dst: /usr/share/bash-completion/completions/}
  - {src: files/share/fish/vendor_completions.d/unum.fish, dst: /usr/share/fish/vendor_completions.d/}
  - {src: files/share/zsh/site-functions/_unum, dst: /usr/share/zsh/vendor-completions/}
scripts:
  postinstall: deploy/packaging/postinst
  preremove: deploy/packaging/prerm
  postremove: deploy/packaging/postrm
