// Proves the small adapters on the real machine: programs end, are killed and have their output limited as promised;
// the clock never goes back; facts are read below the given root.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { runProgram } from '../../src/adapters/exec.ts'
import { localNetworks, readFacts } from '../../src/adapters/facts.ts'
import { fetchBytes } from '../../src/adapters/fetch.ts'
import { birthCodec } from '../../src/core/identity/birth.ts'
import { realTime } from '../../src/system/time.ts'

describe('fetchBytes', () => {
  it('says what cannot be fetched without the secrets of its URL', async () => {
    for (const url of ['http://me:secret@127.0.0.1:2/a', 'http://127.0.0.1:2/a?signature=secret']) {
      const message = await fetchBytes(url, 5_000).catch((error: Error) => error.message)
      expect(message).toMatch(/^Cannot fetch http:\/\/127\.0\.0\.1:2\/a: /)
      expect(message).not.toContain('secret')
    }
  })
})

describe('runProgram', () => {
  it('gives exit code and both outputs; words are never split or expanded', async () => {
    const result = await runProgram(['sh', '-c', 'echo "$1"; echo oops >&2; exit 3', 'sh', 'a b; $HOME *'])
    expect(result).toEqual({ exitCode: 3, stdout: 'a b; $HOME *\n', stderr: 'oops\n' })
  })

  it('passes input and environment', async () => {
    const result = await runProgram(['sh', '-c', 'cat; echo $EXTRA'], {
      input: 'in ',
      environment: { EXTRA: 'x' },
    })
    expect(result.stdout).toBe('in x\n')
  })

  it('keeps the first bytes of too much output', async () => {
    const result = await runProgram(['sh', '-c', 'yes | head -c 100000'], { outputBytesMax: 10 })
    expect(result).toMatchObject({ exitCode: 0, stdout: 'y\ny\ny\ny\ny\n' })
  })

  it('says by which signal a program ended', async () => {
    expect((await runProgram(['sh', '-c', 'kill -9 $$'])).exitCode).toBe(137)
  })

  it('ends what takes too long', async () => {
    // What it was told may hold a password, and is not repeated.
    await expect(runProgram(['sleep', '60', '7'], { timeoutMs: 50 })).rejects.toMatchObject({
      code: 'ERR_TIMEOUT',
      message: expect.stringMatching(/`sleep`/),
    })
  })

  it('does not wait for what a program leaves in the background', async () => {
    const script = 'sleep 12 & echo started'
    expect(await runProgram(['sh', '-c', script], { timeoutMs: 8_000 })).toMatchObject({
      exitCode: 0,
      stdout: 'started\n',
    })
  })

  it('ends with a shell what that waits for', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'muster-exec-'))
    const file = join(directory, 'pid')
    const script = `sleep 300 & echo $! >${file}.new; mv ${file}.new ${file}; wait`
    const ended = new AbortController()
    const running = runProgram(['sh', '-c', script], { signal: ended.signal, timeoutMs: 120_000 })
    const pidOf = (): number => Number(existsSync(file) ? readFileSync(file, 'utf8') : '0')
    await vi.waitUntil(() => pidOf() > 0, { timeout: 60_000 })
    const pid = pidOf()
    rmSync(directory, { recursive: true })
    ended.abort(new Error('enough'))
    await expect(running).rejects.toThrow('enough')
    await vi.waitUntil(() => !existsSync(`/proc/${pid}`), { timeout: 60_000 })
  })

  it('ends what is aborted, with the reason of the signal', async () => {
    const controller = new AbortController()
    const running = runProgram(['sleep', '60'], { signal: controller.signal })
    controller.abort(new Error('no longer wanted'))
    await expect(running).rejects.toThrow('no longer wanted')
    await expect(runProgram(['true'], { signal: controller.signal })).rejects.toThrow('no longer wanted')
  })

  it('names a program that is not there', async () => {
    await expect(runProgram(['/nonexistent/program'])).rejects.toMatchObject({
      code: 'ERR_PROGRAM',
      details: { program: '/nonexistent/program' },
    })
  })
})

describe('realTime', () => {
  it('gives whole milliseconds that do not go back', async () => {
    const clock = realTime
    const before = clock.now()
    await sleep(5)
    expect(Number.isInteger(before)).toBe(true)
    expect(clock.now()).toBeGreaterThan(before)
  })
})

describe('readFacts', () => {
  let root = ''
  const write = (path: string, content: string): void => {
    const full = join(root, path)
    mkdirSync(dirname(full), { recursive: true })
    writeFileSync(full, content)
  }
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'muster-facts-'))
  })
  afterEach(() => {
    rmSync(root, { recursive: true })
  })

  it('takes identity and hardware from below its root', () => {
    write('etc/machine-id', '0123456789abcdef0123456789abcdef\n')
    write('etc/hostname', 'node-7\n')
    write('sys/class/dmi/id/product_uuid', 'ABCD-12\n')
    write('sys/class/net/eth1/address', '02:00:00:00:00:BB\n')
    write('sys/class/net/eth1/device/vendor', '')
    write('sys/class/net/eth0/address', '02:00:00:00:00:aa\n')
    write('sys/class/net/eth0/device/vendor', '')
    write('sys/class/net/br0/address', '02:00:00:00:00:cc\n')
    const { facts, birth } = readFacts({ root, statePath: root })
    expect(facts).toMatchObject({ hostname: 'node-7', machineId: '0123456789abcdef0123456789abcdef' })
    expect(facts.cpus).toBeGreaterThan(0)
    expect(facts.memoryMiB).toBeGreaterThan(0)
    expect(birth).toEqual({
      machineId: '0123456789abcdef0123456789abcdef',
      productUuid: 'abcd-12',
      macs: ['02:00:00:00:00:aa', '02:00:00:00:00:bb'],
      diskSerial: '',
    })
    expect(readFacts({ root, hostname: 'mine' }).facts.hostname).toBe('mine')
  })

  it('collects no more of the hardware than a birth record may hold', () => {
    const link = (name: string, address: string): void => {
      write(`sys/class/net/${name}/address`, `${address}\n`)
      write(`sys/class/net/${name}/device/vendor`, '')
    }
    for (let port = 10; port < 90; port++) link(`eth${port}`, `02:00:00:00:00:${port}`)
    link('ib0', '00:00:10:48:fe:80:00:00:00:00:00:00:00:02:c9:03:00:1a:2b:3c')
    link('eth0v0', '00:00:00:00:00:01')
    write('sys/class/net/eth0v0/device/physfn/vendor', '')
    const { birth } = readFacts({ root })
    expect(birthCodec.read(birth, '')).toEqual(birth)
    expect(birth.macs).toHaveLength(64)
    expect(birth.macs[0], 'the end of it').toBe('00:00:00:00:02:c9:03:00:1a:2b:3c')
  })

  it('is empty, not broken, where nothing can be read', () => {
    const { facts, birth } = readFacts({ root, statePath: join(root, 'missing') })
    expect(facts.machineId).toBe('')
    expect(facts.hostname).not.toBe('')
    expect(birth).toEqual({ machineId: '', productUuid: '', macs: [], diskSerial: '' })
  })

  it('lists the site’s networks without loopback, link-local, the overlay and k3s', () => {
    const link = (cidr: string, internal = false): never =>
      [{ address: cidr.split('/')[0], cidr, internal, family: 'IPv4', mac: '', netmask: '' }] as never
    const links = {
      lo: link('127.0.0.1/8', true),
      eth0: link('192.0.2.7/24'),
      eth1: link('fe80::1/64'),
      eth2: link('192.0.2.8/24'),
      muster0: link('10.144.0.1/16'),
      cni0: link('10.42.0.1/24'),
      'flannel.1': link('10.42.0.0/32'),
    }
    expect(localNetworks(links, ['muster0'])).toEqual(['192.0.2.0/24'])
  })
})
