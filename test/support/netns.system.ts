// Proves that the small networks for tests carry packets, can be cut, and leave nothing behind.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { describe, expect, it, vi } from 'vitest'
import { canNetns, createNetLab } from './netns.ts'
import { timeFactor } from './time-factor.ts'

describe.skipIf(!canNetns)('network namespaces (skipped without root and ip)', () => {
  it('joins hosts, cuts and rejoins them, and cleans up', async () => {
    const lab = await createNetLab('labtest', [{ ipv4: '10.1.0.1/24' }, { ipv4: '10.1.0.2/24' }])
    const reach = (): boolean => {
      try {
        execFileSync('ip', ['netns', 'exec', lab.host(0).name, process.execPath, '-e', connect])
        return true
      } catch {
        return false
      }
    }
    try {
      const server = lab.host(1).spawn(process.execPath, ['-e', listen])
      await server.until('a listening server', (line) => line === 'ready')
      expect(reach()).toBe(true)
      lab.setReachable(1, false)
      expect(reach()).toBe(false)
      lab.setReachable(1, true)
      expect(reach()).toBe(true)
    } finally {
      await lab.close()
    }
    expect(namespaces()).not.toContain(lab.host(0).name)
  })

  it('are gone with all that runs in them when the test was killed', async () => {
    const script = `import { createNetLab } from '${new URL('netns.ts', import.meta.url).href}'
const lab = await createNetLab('killed', [{}])
lab.host(0).spawn('sleep', ['1000'])
console.log(lab.host(0).name)
setInterval(() => {}, 1000)`
    const child = spawn(process.execPath, ['--input-type=module', '--eval', script])
    const [name] = (await once(child.stdout, 'data')).map((data) => String(data).trim())
    expect(namespaces()).toContain(name)
    child.kill('SIGKILL')
    await vi.waitFor(() => expect(namespaces()).not.toContain(name), { timeout: 10_000 * timeFactor })
  })
})

const namespaces = (): string => execFileSync('ip', ['netns', 'list'], { encoding: 'utf8' })

const listen = `require('node:net').createServer(s => s.end('x')).listen(7000, () => console.log('ready'))`
const connect = `
  const s = require('node:net').connect(7000, '10.1.0.2')
  s.on('data', () => process.exit(0)); s.on('error', () => process.exit(1)); setTimeout(() => process.exit(2), 1500)`
