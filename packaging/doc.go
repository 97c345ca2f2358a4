// Package packaging has no code. Its folder has the Debian package with its systemd units, and the
// files for containers. make check-dist runs its tests; they have the build tag dist.
package packaging
