import { spawn } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { acceleratorArguments } from './qemu.ts'
import type { Accelerator } from './state.ts'

/** How long to wait for the first output of a kernel. With a working KVM, it takes less than a second. */
const firstWordMs = 6_000

/**
 * Finds out whether KVM works by starting a kernel: on some hosts with a /dev/kvm, no kernel ever prints its first
 * line. Returns `tcg` if there is no kernel to try. `MUSTER_VM_ACCELERATOR` overrides the result.
 */
export async function findAccelerator(kernel: string | undefined): Promise<Accelerator> {
  const decided = process.env['MUSTER_VM_ACCELERATOR']
  if (decided === 'kvm' || decided === 'tcg') return decided
  try {
    accessSync('/dev/kvm', constants.R_OK | constants.W_OK)
  } catch {
    return 'tcg'
  }
  if (kernel === undefined) return 'tcg'
  return (await startsWithKvm(kernel)) ? 'kvm' : 'tcg'
}

function startsWithKvm(kernel: string): Promise<boolean> {
  const child = spawn(
    'qemu-system-x86_64',
    [
      ...['-nodefaults', '-no-user-config', '-display', 'none', '-machine', 'q35', '-m', '256', '-no-reboot'],
      ...acceleratorArguments('kvm'),
      ...['-serial', 'stdio', '-kernel', kernel],
      ...['-append', 'console=ttyS0 earlyprintk=serial panic=-1'],
    ],
    { stdio: ['ignore', 'pipe', 'ignore'] },
  )
  return new Promise((resolve) => {
    let output = ''
    const decide = (works: boolean): void => {
      clearTimeout(timer)
      child.kill('SIGKILL')
      resolve(works)
    }
    const timer = setTimeout(() => decide(false), firstWordMs)
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text
      if (/Linux version \d/.test(output)) decide(true)
    })
    child.on('error', () => decide(false))
    child.on('exit', () => decide(/Linux version \d/.test(output)))
  })
}
