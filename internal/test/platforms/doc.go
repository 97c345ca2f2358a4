// Package platforms runs the programs for Linux arm64 under qemu-user, and those for Windows under Wine.
// Its tests need the build tag platforms, and Linux amd64: see make check PART=arm64, and PART=windows.
//
// An emulator shows the results of instructions and system calls. It does not show the weaker memory
// order of a real arm64 processor, the behavior of NTFS, or what survives a loss of power.
package platforms
