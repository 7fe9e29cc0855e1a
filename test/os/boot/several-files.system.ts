// Proves that a boot carries out all files of a configuration, as Kairos does with those in /oem.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { planAccounts } from '../../../src/os/boot/accounts.ts'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { DirectoryMachine } from './directory-machine.ts'

let machine: DirectoryMachine
beforeEach(() => {
  machine = new DirectoryMachine()
})
afterEach(() => {
  machine.remove()
})

const configure = (name: string, text: string): void => machine.file(`/config/cloud-config/${name}`, text)
const commands = (): string[] => machine.ran.map(([, , command]) => command!)

it('users and steps of both files count', async () => {
  const network = '{path: /etc/systemd/network/10-lan.network, content: "# x"}'
  configure(
    '90_custom.yaml',
    `users: [{name: admin, no_create_home: true}]\nstages: {initramfs: [{files: [${network}]}]}\n`,
  )
  configure(
    '91_site.yaml',
    'users: [{name: guest, no_create_home: true}]\nstages: {initramfs: [{commands: [echo site]}]}\n',
  )
  const { problems } = await applyEarly(machine)
  expect(problems).toEqual([])
  expect(machine.read('/etc/passwd')).toMatch(/^admin:.*\nguest:/m)
  expect(machine.read('/etc/systemd/network/10-lan.network')).toBe('# x')
  expect(commands()).toContain('echo site')
})

it('a command line that the image has itself counts, and not the one that the installer copied to the disk', async () => {
  configure('60_command-line.yaml', 'runcmd: [echo old]\n')
  const line = Buffer.from('runcmd: [echo new]\n').toString('base64')
  machine.file('/proc/cmdline', `quiet muster.config=${line}\n`)
  await applyEarly(machine)
  expect(commands().filter((command) => command?.startsWith('echo'))).toEqual(['echo new'])
})

it('a step comes after one of another file, which Kairos names with its file', async () => {
  const after = (name: string): string => `after: [{name: "${name}"}]`
  configure(
    '01_first.yaml',
    `stages:
  boot:
  - {name: Last, ${after('/oem/02_second.yaml.Step 1.5')}, commands: [last]}
  - {name: Setup, commands: [setup 1]}
`,
  )
  configure(
    '02_second.yaml',
    `stages:
  boot:
  - {name: Setup, ${after('/oem/01_first.yaml.Setup')}, commands: [setup 2]}
  - {name: Step 1.5, ${after('Site.Setup')}, commands: [step]}
`,
  )
  const { problems } = await applyEarly(machine)
  expect(problems).toEqual([])
  expect(commands()).toEqual(['setup 1', 'setup 2', 'step', 'last'])
})

it('one user in two files is one: the later file counts, and the groups of both', () => {
  const files = { passwd: '', group: '', shadow: '', gshadow: '' }
  const plan = planAccounts(
    files,
    [
      { name: 'a', groups: 'x', passwd: '$6$s$one', no_create_home: true },
      { name: 'a', groups: ['y'], passwd: undefined, uid: 1_500 },
      // What cannot be takes nothing from the rest.
      { name: 'a', shell: 'a:b' },
    ],
    { hash: (password) => password, hasProgram: () => true },
  )
  expect(plan.problems).toMatchObject([{ user: 'a', message: 'was not created: shell contains a colon' }])
  expect(plan.homes).toEqual([])
  expect(plan.files.passwd).toBe('a:x:1500:1500::/home/a:/bin/bash\n')
  expect(plan.files.shadow).toMatch(/^a:\$6\$s\$one:/)
  expect(plan.files.group).toMatch(/^x:x:\d+:a\ny:x:\d+:a$/m)
})
