import { closeSync, existsSync, openSync, readFileSync, readSync } from 'node:fs'
import { agentPid } from '../../src/lab/hosts.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { descendantsOf } from '../../src/lab/processes.ts'
import { orElse } from '../../src/core/model/or-else.ts'

/** In the last byte of an entry of /proc/PID/pagemap: the page is present, and belongs to a file. */
const presentFilePage = 0b1010_0000
const entryBytes = 8

/**
 * For each host, the PSS that its agent and forwarder would have together on a machine of their own, in MB. The kernel's
 * figure is too low in a lab, where all hosts share the pages of Node's binary. Here, each host pays for them once.
 */
export function hostMegabytes(lab: Lab): number[] {
  return lab.hosts.map((host) => {
    const forwarders = descendantsOf(host.init.pid).filter((pid) =>
      orElse(() => proc(pid, 'cmdline').split('\0')[2] === 'forwarder', false),
    )
    if (forwarders.length === 0 && existsSync(`${host.root}/run/muster/forwarder.pid`))
      throw new Error(`the forwarder of ${host.name} does not run`)
    return sharedMegabytes([agentPid(lab.state, host)!, ...forwarders])
  })
}

/** The resident memory of these processes together. */
export function sharedMegabytes(pids: readonly number[]): number {
  const pageBytes = bytesIn(proc(process.pid, 'smaps'), 'KernelPageSize')
  const fileBytes = new Set(pids.flatMap((pid) => filePages(pid, pageBytes))).size * pageBytes
  return pids.reduce((sum, pid) => sum + bytesIn(proc(pid, 'status'), 'RssAnon'), fileBytes) / 1e6
}

/** The resident pages of mapped files, each named by device, inode and position. */
function filePages(pid: number, pageBytes: number): string[] {
  const pageOf = (hex = ''): number => Number.parseInt(hex, 16) / pageBytes
  const mappings = proc(pid, 'maps').matchAll(/^(\w+)-(\w+) \S+ (\w+) (\S+ [1-9]\d*) /gm)
  const pagemap = openSync(`/proc/${pid}/pagemap`, 'r')
  const pages: string[] = []
  for (const [, start, end, offset, file] of mappings) {
    const count = pageOf(end) - pageOf(start)
    const entries = Buffer.alloc(count * entryBytes)
    readSync(pagemap, entries, 0, entries.length, pageOf(start) * entryBytes)
    for (let page = 0; page < count; page++) {
      if ((entries[(page + 1) * entryBytes - 1]! & presentFilePage) === presentFilePage)
        pages.push(`${file} ${pageOf(offset) + page}`)
    }
  }
  closeSync(pagemap)
  return pages
}

function proc(pid: number, name: string): string {
  return readFileSync(`/proc/${pid}/${name}`, 'utf8')
}

function bytesIn(text: string, field: string): number {
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(text)?.[1]) * 1_024
}
