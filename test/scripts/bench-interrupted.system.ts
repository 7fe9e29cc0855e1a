// Proves that ^C in a measurement with emulated machines leaves none of them running.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { skipNote } from '../support/skip-note.ts'

const lacking = ['/usr/bin/qemu-system-x86_64', '/usr/share/OVMF/OVMF_CODE_4M.fd'].filter(
  (path) => !existsSync(path),
)
const machines = new URL('../../scripts/bench/machines.ts', import.meta.url).href

/** Command lines that contain this text. */
function running(text: string): readonly string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((pid) => {
      try {
        return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ')
      } catch {
        return ''
      }
    })
    .filter((line) => line.includes(text))
}

it.skipIf(lacking.length > 0)(`ends its machines${skipNote(lacking.join(', '))}`, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-interrupted-'))
  // Without an ISO, a machine stays in its firmware.
  const script = `import { withMachines } from '${machines}'
await withMachines('', 1, async () => { console.log('on'); await new Promise(() => setInterval(() => {}, 1000)) })`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    env: { ...process.env, MUSTER_VM_DIRECTORY: directory },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  try {
    await once(child.stdout, 'data')
    expect(running(`${directory}/`).some((line) => line.includes('qemu'))).toBe(true)
    child.kill('SIGINT')
    await once(child, 'exit')
    let left = running(`${directory}/`)
    for (let round = 0; round < 100 && left.length > 0; round++) {
      await sleep(100)
      left = running(`${directory}/`)
    }
    expect(left).toEqual([])
  } finally {
    child.kill('SIGKILL')
    rmSync(directory, { recursive: true, force: true })
  }
})
