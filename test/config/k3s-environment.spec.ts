// Proves that the environment files which the k3s manual names reach k3s on a machine, without what would mislead it.
import { expect, it, onTestFinished } from 'vitest'
import { configOf } from '../../src/agent/own-config.ts'
import { parseEnvironment } from '../../src/config/index.ts'
import { applyEarly } from '../../src/os/boot/apply.ts'
import { DirectoryMachine } from '../os/boot/directory-machine.ts'

const text = `k3s: {env: {GOGC: 50}}
write_files:
  - {path: /etc/default/k3s, content: "HTTPS_PROXY=http://old\\nGOGC=10\\nK3S_URL=https://old\\n"}
  - {path: /etc/systemd/system/k3s.service.env, content: "HTTPS_PROXY=http://a:8080\\n"}
  - {path: /etc/systemd/system/k3s-agent.service.env, content: "HTTPS_PROXY=http://b:8080\\n"}
`

it('each role gets the variables of its files, which only root can read', async () => {
  const machine = new DirectoryMachine()
  onTestFinished(() => machine.remove())
  machine.file('/config/cloud-config/site.yaml', text)
  await applyEarly(machine)
  const { k3s } = configOf({ sources: [{ path: 'site.yaml', text }] }, machine)
  expect([k3s.serverEnvironment, k3s.agentEnvironment]).toEqual([
    { HTTPS_PROXY: 'http://a:8080', GOGC: '50' },
    { HTTPS_PROXY: 'http://b:8080' },
  ])
  expect(machine.mode('/etc/systemd/system/k3s.service.env')).toBe(0o600)
})

it('the leftovers of an earlier k3s on another system stay unread', () => {
  const system = new DirectoryMachine('none')
  onTestFinished(() => system.remove())
  system.file('/etc/default/k3s', 'HTTPS_PROXY=http://old\n')
  expect(configOf({ sources: [] }, system).k3s.serverEnvironment).toEqual({})
})

it('reads quotes, continued lines and CRLF', () => {
  const lines = ['# A=0', "export A='a $b'", 'B = "x\\"y" ', 'C=a,\\', 'b ', 'D=']
  expect(parseEnvironment(lines.join('\r\n'))).toEqual([
    { name: 'A', value: 'a $b', line: 2 },
    { name: 'B', value: 'x"y', line: 3 },
    { name: 'C', value: 'a,b', line: 4 },
    { name: 'D', value: '', line: 6 },
  ])
})
