// Proves the commands that need no agent: tokens and keys can be read back and leak nothing, and configurations are
// checked with places and codes.
import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { tokenPrimitives } from '../../src/components/keys.ts'
import { rotated } from '../../src/core/token/key-schedule.ts'
import { formatToken, parseToken } from '../../src/core/token/text.ts'
import { muster } from './fake-agent.ts'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-cli-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

describe('token', () => {
  it('new prints the token alone, and keeps the operator key in a file of its own', async () => {
    const key = join(directory, 'operator.key')
    const made = await muster([
      'token',
      'new',
      '--name',
      'site-7',
      '--expect',
      '5',
      '--peer',
      '192.0.2.1',
      '--operator-key',
      key,
    ])
    expect(made.code).toBe(0)
    expect(made.stdout).toMatch(/^muster1-[a-z2-7]+\n$/)
    expect(statSync(key).mode & 0o777).toBe(0o600)
    expect(made.stderr).not.toContain(readFileSync(key, 'utf8').trim())
    const seen = await muster(['token', 'inspect', '-o', 'json'], {}, made.stdout)
    expect(JSON.parse(seen.stdout)).toMatchObject({
      kind: 'Token',
      name: 'site-7',
      bootstrap: { mode: 'expect', expect: 5 },
      bootstrapPeers: [expect.stringMatching(/^\/ip4\/192\.0\.2\.1\/tcp\/\d+$/)],
    })
    expect(seen.stdout).not.toContain('secret')
    expect(made.stderr).toContain((JSON.parse(seen.stdout) as { fingerprint: string }).fingerprint)
  })

  it('inspect shows in which form a token is, and that its network got a new secret', async () => {
    const parsed = parseToken(newNetwork({ name: 'site' }).token, tokenPrimitives)
    if (!parsed.ok) throw new Error(parsed.detail)
    const later = rotated(parsed.token, new Uint8Array(32), tokenPrimitives)
    const { stdout } = await muster(['token', 'inspect'], {}, formatToken(later, tokenPrimitives))
    expect(stdout).toMatch(/^Format: +muster2$/m)
    expect(stdout).toMatch(/^Network: +fd[0-9a-f:]+\/64, rotated$/m)
  })

  it('says why a file cannot be read', async () => {
    const file = join(directory, 'absent')
    expect(await muster(['token', 'inspect', '--file', file])).toMatchObject({
      code: 4,
      stderr: expect.stringContaining(`Cannot read ${file}: it does not exist (ENOENT).`),
    })
  })

  it('new never replaces a key, and says what to do', async () => {
    const key = join(directory, 'operator.key')
    writeFileSync(key, 'precious')
    expect(await muster(['token', 'new', '--operator-key', key])).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringContaining(
        `${key} already exists, and a key is never overwritten: move it, or name another`,
      ),
    })
    expect(readFileSync(key, 'utf8')).toBe('precious')
    expect(await muster(['token', 'new', '--operator-key', '/nowhere/key'])).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringContaining('/nowhere/key cannot be written (ENOENT): check its directory'),
    })
  })

  it('new leaves no key behind whose token could not be written', () => {
    const key = join(directory, 'operator.key')
    const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
    const full = openSync('/dev/full', 'w')
    const made = spawnSync(process.execPath, [main, 'token', 'new', '--operator-key', key], {
      stdio: ['ignore', full, 'pipe'],
      encoding: 'utf8',
    })
    closeSync(full)
    expect(made.stderr).toMatch(/^muster: the output cannot be written: ENOSPC.*\n$/)
    expect([made.status, existsSync(key)]).toEqual([1, false])
  })

  it.each([
    ['10.200.1.0/33', 'is not an IPv4 network'],
    ['999.1.1.1/16', 'is not an IPv4 network'],
    ['10.144.0.0/30', 'too small'],
    ['10.42.0.0/16', 'overlaps the pod network'],
    ['10.0.0.0/8', 'overlaps the pod network'],
    ['10.43.7.0/24', 'overlaps the service network'],
  ])(
    'with addresses %s is not made, or with a warning, and refused where another program made it',
    async (addresses, reason) => {
      const key = join(directory, 'k')
      const made = await muster(['token', 'new', '--addresses', addresses, '--operator-key', key])
      // The pods' network may be another by the configuration.
      const isOverlap = reason.startsWith('overlaps')
      expect(made).toMatchObject({ code: isOverlap ? 0 : 2, stderr: expect.stringContaining(reason) })
      expect(existsSync(key)).toBe(isOverlap)
      const path = join(directory, 'site.yaml')
      writeFileSync(path, `muster:\n  token: ${newNetwork({ name: 'site', addresses4: addresses }).token}\n`)
      const { code, stdout } = await muster(['config', 'validate', path])
      expect(code).toBe(4)
      expect(stdout).toMatch(
        new RegExp(`:2:3: error: muster.token: its overlay network ${addresses}: .*${reason}`),
      )
    },
  )

  it.each([
    ['muster1-adndovs5', 'is incomplete'],
    ['muster1-', 'is incomplete'],
    ['hello', 'not a network token'],
    ['', 'not a network token'],
  ])('inspect of %j is exit code 4 and says why', async (text, message) => {
    const ran = await muster(['token', 'inspect'], {}, text)
    expect(ran).toMatchObject({ code: 4, stdout: '', stderr: expect.stringContaining(message) })
  })

  it('inspect tells a typing error from a cut', async () => {
    const { stdout } = await muster(['token', 'new', '--operator-key', join(directory, 'k')])
    const token = stdout.trim()
    const typo = token.slice(0, 60) + (token[60] === 'a' ? 'b' : 'a') + token.slice(61)
    expect(await muster(['token', 'inspect', typo])).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('contains a typo'),
    })
    expect(await muster(['token', 'inspect', token.slice(0, -3)])).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('is incomplete'),
    })
  })
})

describe('config', () => {
  it('validate shows every mistake with its place, and ends with 4', async () => {
    const path = join(directory, 'bad.yaml')
    writeFileSync(path, '#cloud-config\nmuster:\n  control_plan: 3\n  bootstrap:\n    expect: many\n')
    const ran = await muster(['config', 'validate', path])
    expect(ran.code).toBe(4)
    expect(ran.stdout).toContain(`${path}:3:3: error: muster.control_plan`)
    expect(ran.stdout).toContain(`${path}:5:13: error: muster.bootstrap.expect`)
    expect(ran.stderr).toContain('The configuration has 2 error(s).')
    expect((await muster(['validate', path])).stdout).toBe(ran.stdout)
  })

  it('validate reads stdin, beside files', async () => {
    const path = join(directory, 'good.yaml')
    writeFileSync(path, 'muster: {token_file: /t}\n')
    const ran = await muster(['config', 'validate', path, '-'], {}, 'muster: {zon: a}\n')
    expect(ran).toMatchObject({ code: 4, stdout: expect.stringContaining('stdin:1:10: error: muster.zon') })
  })

  it('token new --short makes a token that fits into two lines, and means the same', async () => {
    const flags = ['--expect', '3', '--name', 'site-7']
    const key = join(directory, 'k')
    const short = (await muster(['token', 'new', ...flags, '--short', '--operator-key', key])).stdout.trim()
    const usual = (await muster(['token', 'new', ...flags, '--operator-key', `${key}2`])).stdout.trim()
    expect(short).toMatch(/^muster2-[\w-]+$/)
    expect(short.length).toBeLessThanOrEqual(160)
    expect(usual).toMatch(/^muster1-/)
    const facts = (await muster(['token', 'inspect', short])).stdout
    expect(facts).toMatch(/Name: +site-7\n[^]*Bootstrap: +.*3/)
  })

  it('validate reads the token, and refuses what contradicts it', async () => {
    const flags = ['--expect', '3', '--operator-key', join(directory, 'k')]
    const token = (await muster(['token', 'new', ...flags])).stdout.trim()
    const path = join(directory, 'token.yaml')
    const validate = async (text: string, rest = ''): Promise<string> => {
      writeFileSync(path, `#cloud-config\nmuster:\n  token: ${text}\n${rest}`)
      return (await muster(['config', 'validate', path])).stdout
    }
    expect(await validate(token, '  bootstrap: {expect: 3}\n')).not.toContain('error')
    expect(await validate(token, '  bootstrap: {expect: 5}\n')).toContain(
      `${path}:4:3: error: muster.bootstrap: is set to \`expect: 5\`, but the token has \`expect: 3\``,
    )
    expect(await validate(token.slice(0, 99))).toContain(
      'muster.token: is not a valid token: it has only 99 of ',
    )
  })

  it('validate compares with the token what is said, though it is the default, at the key that says it', async () => {
    const flags = ['--expect', '4', '--control-plane', '5', '--addresses', '10.9.0.0/16']
    const token = (
      await muster(['token', 'new', ...flags, '--operator-key', join(directory, 'k')])
    ).stdout.trim()
    const path = join(directory, 'token.yaml')
    const errorsOf = async (text: string): Promise<readonly string[]> => {
      writeFileSync(path, text)
      const { stdout } = await muster(['config', 'validate', path])
      return stdout.split('\n').filter((line) => line.includes(' error: '))
    }
    const own = `muster:\n  token: ${token}\n  control_plane: 3\n  addresses:\n    ipv4: 10.144.0.0/16\n`
    const rest = ': remove this key, or create a new token'
    expect(await errorsOf(own)).toEqual([
      `${path}:3:3: error: muster.control_plane: is set to \`3\`, but the token has \`5\`${rest}`,
      `${path}:5:5: error: muster.addresses.ipv4: is set to \`10.144.0.0/16\`, but the token has \`10.9.0.0/16\`${rest}`,
    ])
    const kairos = `p2p:\n  minimum_nodes: 2\n  auto: {ha: {master_nodes: 2}}\n  network_token: ${token}`
    expect(await errorsOf(kairos)).toEqual([
      `${path}:2:3: error: p2p.minimum_nodes: means \`expect: 2\`, but the token has \`expect: 4\`${rest}`,
      `${path}:3:15: error: p2p.auto.ha.master_nodes: means \`3\`, but the token has \`5\`${rest}`,
    ])
    expect(await errorsOf(kairos.slice(0, -9))).toEqual([
      expect.stringContaining(`${path}:4:3: error: p2p.network_token: is not a valid token`),
    ])
  })

  it('a token file that others can read is named', async () => {
    const root = join(directory, 'machine')
    mkdirSync(join(root, 'etc/muster'), { recursive: true })
    writeFileSync(join(root, 'etc/muster/site.yaml'), 'muster: {token_file: /etc/muster/token}\n')
    writeFileSync(join(root, 'etc/muster/token'), 'x')
    const said = async (): Promise<string> => (await muster(['config', 'validate', '--root', root])).stdout
    chmodSync(join(root, 'etc/muster/token'), 0o644)
    expect(await said()).toBe('')
    chmodSync(directory, 0o755)
    expect(await said()).toContain(
      'warning: muster.token_file: every user of this machine can read the token',
    )
    chmodSync(join(root, 'etc/muster/token'), 0o600)
    expect(await said()).toBe('')
    const token = join(directory, 'site.token')
    const made = await muster(['token', 'new', '--expect', '3', '--operator-key', join(directory, 'k')])
    writeFileSync(token, made.stdout)
    chmodSync(token, 0o644)
    const voucher = [
      'voucher',
      'new',
      '--machines',
      '3',
      '--operator-key',
      join(directory, 'k'),
      '--token-file',
      token,
    ]
    for (const words of [['token', 'inspect', '--file', token], voucher])
      expect(await muster(words)).toMatchObject({
        code: 0,
        stderr: expect.stringContaining(`can read ${token}, and use the token in it. Run \`chmod 600`),
      })
    chmodSync(directory, 0o700)
  })

  it('who forgot the token, or left everybody out, is told so', async () => {
    const path = join(directory, 'bare.yaml')
    const noToken = 'warning: no token is set: with only this file, a node cannot join a cluster'
    const nobody = 'warning: no user has a key or a password: no one can log in'
    const validate = ['config', 'validate', path]
    const inject = ['image', 'inject', 'none.iso', '--config', path]
    const said = async (words: readonly string[], text: string): Promise<string> => {
      writeFileSync(path, text)
      const { stdout, stderr } = await muster(words)
      return stdout + stderr
    }
    // On a system that is there already somebody can.
    expect(await said(validate, 'users: []\n')).not.toContain(nobody)
    for (const words of [validate, inject]) {
      expect(await said(words, 'hostname: a\n')).toContain(noToken)
      for (const users of [
        '[]',
        '[{name: a}]',
        '[{name: a, passwd: x, lock_passwd: true}]',
        '[{name: a, passwd: "*"}]',
      ])
        expect(await said(words, `install: {auto: true}\nusers: ${users}\n`), users).toContain(nobody)
      for (const login of [
        'users: [{name: a, passwd: x}]',
        'users: [{name: a, ssh_authorized_keys: ["github:a"]}]',
        'stages: {boot: [{users: {a: {passwd: x}}}]}',
      ])
        expect(await said(words, `muster: {token_file: /t}\n${login}\n`), login).not.toContain(nobody)
      const onConsole = 'install: {auto: true}\nssh_pwauth: false\nusers: [{name: a, passwd: x}]\n'
      expect(await said(words, onConsole)).toContain('logins work only on the console of the machine')
    }
  })

  it.each([
    'muster:\n\ttoken: x\n',
    'muster:\n  token: "x\n',
    'muster:\n  token: x\n zone: a\n',
    'muster:\n  token:x\n',
  ])('nothing is said to be missing from a file that cannot be read: %j', async (text) => {
    const path = join(directory, 'typo.yaml')
    writeFileSync(path, text)
    const { stdout } = await muster(['config', 'validate', path])
    expect(stdout).toMatch(/:\d+: error: /)
    expect(stdout).not.toContain('warning')
  })

  it('what is no SSH key is an error at its line, wherever it stands', async () => {
    const path = join(directory, 'keys.yaml')
    const blob = 'AAAAC3NzaC1lZDI1NTE5AAAAIGb0cGv6BSyAkyAt3LCqNzAzCFh2c6l+fGpC4PvQmB8N'
    const bad = ['ssh-ed25519 AAAA… you', '~/.ssh/id_ed25519.pub', blob, 'gitea:me']
    const good = [
      `ssh-ed25519  ${blob} me`,
      `from="192.0.2.1" ssh-ed25519 ${blob}`,
      'gitlab:me',
      'https://a.example/k',
    ]
    const list = [...good, ...bad].map((key) => `  - '${key}'\n`).join('')
    const errorsOf = async (text: string): Promise<readonly string[]> => {
      writeFileSync(path, text)
      const lines = (await muster(['config', 'validate', path])).stdout.split('\n')
      return lines.flatMap(
        (line) => / error: \S+: is not a public key/.exec(line.replace(path, ''))?.input ?? [],
      )
    }
    const errors = await errorsOf(`ssh_authorized_keys:\n${list}`)
    expect(errors.map((line) => line.split(':')[1])).toEqual(['6', '7', '8', '9'])
    expect(await errorsOf(`users:\n- name: a\n  ssh_authorized_keys:\n${list}`)).toHaveLength(bad.length)
    const steps = `stages:\n  boot.after:\n  - authorized_keys:\n      a:\n      - x\n  - users:\n      a:\n        ssh_authorized_keys: [x]\n`
    expect(await errorsOf(steps)).toEqual([
      expect.stringContaining(':5:9: error: stages.boot.after.0.authorized_keys.a.0: '),
      expect.stringContaining(':8:31: error: stages.boot.after.1.users.a.ssh_authorized_keys.0: '),
    ])
  })

  it.each([
    ['config', 'validate', 'FILE'],
    ['image', 'build', '--config', 'FILE'],
    ['image', 'inject', 'none.iso', '--config', 'FILE'],
  ])('%s %s tells what no installer could carry out among the other mistakes', async (...words) => {
    const path = join(directory, 'install.yaml')
    const lines = ['#cloud-config', 'install:', '  auto: true', '  device: auto', '  passive:', '    size: 1']
    lines.push('  source: https://quay.io/x', '  encrypted_partitions: [DATA]', 'hostnme: x', '')
    writeFileSync(path, lines.join('\n'))
    const ran = await muster(words.map((word) => (word === 'FILE' ? path : word)))
    expect(ran.code).toBe(4)
    const said = ran.stdout + ran.stderr
    const errors = said.split('\n').filter((line) => line.startsWith(path) && line.includes(' error: '))
    expect(errors).toEqual([
      `${path}:5:3: error: install.passive: is not supported`,
      `${path}:7:3: error: install.source: must name an image that begins with \`dir:\`, \`file:\` or \`oci:\``,
      `${path}:8:3: error: install.encrypted_partitions: can name only COS_OEM and COS_PERSISTENT, not "DATA"`,
      `${path}:9:1: error: hostnme: unknown key \`hostnme\``,
    ])
    expect(ran.stderr).toContain('The configuration has 4 error(s).')
  })

  it.each(['muster.mode=live', 'quiet root=/dev/sda1', ' init=/bin/sh'])(
    'image build leaves to muster what is started: %s',
    async (words) => {
      const ran = await muster(['image', 'build', '--kernel-arguments', words])
      expect(ran.code).toBe(2)
      expect(ran.stderr).toContain(words.split(' ').at(-1))
    },
  )

  it('show hides the token and says where each key comes from', async () => {
    const { stdout: token } = await muster(['token', 'new', '--operator-key', join(directory, 'k')])
    const first = join(directory, 'a.yaml')
    const second = join(directory, 'b.yaml')
    writeFileSync(first, `#cloud-config\nmuster:\n  token: ${token}  control_plane: 3\n`)
    writeFileSync(second, '#cloud-config\nmuster:\n  control_plane: 5\n')
    for (const format of ['table', 'json', 'yaml']) {
      const shown = await muster(['config', 'show', first, second, '-o', format])
      expect(shown.code).toBe(0)
      expect(shown.stdout).toMatch(/controlPlane"?: 5/)
      expect(shown.stdout).not.toContain(token.trim().slice(8))
    }
    const origins = (await muster(['config', 'show', '--origin', first, second])).stdout
    expect(origins).toMatch(new RegExp(`^muster.control_plane +${second}:3:3$`, 'm'))
    expect(origins).toMatch(new RegExp(`^muster.token +${first}:3:3$`, 'm'))
  })

  it('show names the token for what it decides', async () => {
    const { stdout: token } = await muster([
      'token',
      'new',
      '--expect',
      '3',
      '--operator-key',
      join(directory, 'k3'),
    ])
    const file = join(directory, 'c.yaml')
    writeFileSync(file, `muster:\n  token: ${token}  bootstrap:\n    expect: 5\n`)
    const origins = (await muster(['config', 'show', '--origin', file])).stdout
    expect(origins).toMatch(new RegExp(`^muster.bootstrap.expect +${file}:2:3$`, 'm'))
  })

  it('show hides passwords, variables and the contents of files', async () => {
    const path = join(directory, 'secrets.yaml')
    writeFileSync(
      path,
      `users: [{name: a, passwd: topsecret, lock_passwd: false}]
write_files: [{path: /a, content: topsecret}]
runcmd: [curl https://me:topsecret@example.org]
k3s: {env: {PROXY: topsecret}, args: [--etcd-s3-secret-key=topsecret, --secrets-encryption]}
install: {env: [A=topsecret]}
stages: {boot: [{files: [{path: /b, content: topsecret}], environment: {B: topsecret}, users: {b: {passwd: topsecret}}}]}
`,
    )
    for (const format of ['table', 'json']) {
      const { code, stdout, stderr } = await muster(['config', 'show', path, '-o', format])
      expect(code, stderr).toBe(0)
      expect(stdout + stderr).not.toContain('topsecret')
      for (const shown of ['PROXY', '/a', 'secrets-encryption', 'lock_passwd'])
        expect(stdout).toContain(shown)
    }
  })

  it('show has what the token says, as the agent has', async () => {
    const wishes = ['--addresses', '10.200.0.0/16', '--control-plane', '5', '--expect', '7']
    const { stdout: token } = await muster([
      'token',
      'new',
      ...wishes,
      '--operator-key',
      join(directory, 'k'),
    ])
    const path = join(directory, 'site.yaml')
    writeFileSync(join(directory, 'token'), token)
    for (const said of [`token: ${token}`, 'token_file: /token']) {
      writeFileSync(path, `muster:\n  ${said}\n`)
      const { stdout } = await muster(['config', 'show', path, '--root', directory, '-o', 'json'])
      expect(JSON.parse(stdout)).toMatchObject({
        config: {
          spec: { controlPlane: 5, addresses: { ipv4: '10.200.0.0/16' } },
          bootstrap: { mode: 'expect', expect: 7 },
        },
      })
    }
  })

  it('says which file cannot be read', async () => {
    const ran = await muster(['config', 'show', join(directory, 'none.yaml')])
    expect(ran).toMatchObject({ code: 4, stderr: expect.stringContaining('none.yaml: it does not exist') })
    expect(await muster(['config', 'show', '--root', directory])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('name a file'),
    })
  })

  it('schema is JSON Schema', async () => {
    expect(JSON.parse((await muster(['print-schema'])).stdout)).toMatchObject({ properties: { muster: {} } })
  })
})
