import { existsSync, readFileSync } from 'node:fs'
import { embeddedText } from '../../system/embedded-text.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'

// How a build runs programs of another architecture: the scripts of Debian's packages, and Node for its code cache.

/** Whether programs of this architecture need an emulator on this machine. */
export function isForeign(architecture: Architecture): boolean {
  return architectures[architecture].node !== process.arch
}

/** The command that runs one program of this architecture here. */
export function emulated(architecture: Architecture, command: readonly string[]): readonly string[] {
  if (!isForeign(architecture)) return command
  const options = ['-cpu', architectures[architecture].emulatedCpu, '-L', `/usr/${architecture}-linux-gnu`]
  return [`qemu-${architecture}-static`, ...options, ...command]
}

/** Wraps a command that runs programs of this architecture in a chroot. Needs root. */
export function withEmulator(architecture: Architecture, command: readonly string[]): readonly string[] {
  if (canRunInChroot(architecture)) return command
  const script = embeddedText(new URL('with-emulator.sh', import.meta.url))
  // The script runs itself again, from $0.
  return ['sh', '-c', script, script, `/usr/lib/binfmt.d/qemu-${architecture}.conf`, ...command]
}

/** For another architecture, that takes a handler with the flag F. */
export function canRunInChroot(architecture: Architecture): boolean {
  if (!isForeign(architecture)) return true
  const handler = `/proc/sys/fs/binfmt_misc/qemu-${architecture}`
  return existsSync(handler) && /^enabled\n.*\nflags: \w*F/.test(readFileSync(handler, 'utf8'))
}
