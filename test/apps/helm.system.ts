// Proves with real Helm and a real Kubernetes API, without pods, that a release does what plain Helm or kubectl would,
// deletes no data, says the truth, and has a way back.
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { stringify } from 'yaml'
import { compareWithPlain } from '../../scripts/compare/compare.ts'
import { KubeLedger } from '../../src/adapters/k3s/apps/ledger.ts'
import { KubeWorkloads } from '../../src/adapters/k3s/apps/workloads.ts'
import type { KubeObject } from '../../src/adapters/k3s/kube-objects.ts'
import { NodeStatus } from '../../src/adapters/k3s/node-status.ts'
import { jsonOf } from '../../src/apps/objects.ts'
import type { AppRecord } from '../../src/apps/record.ts'
import type { AppRelease } from '../../src/apps/release.ts'
import { ApiServer } from '../support/api-server.ts'
import { AppSite } from '../support/app-site.ts'
import { timeFactor } from '../support/time-factor.ts'

const server = new ApiServer()
const { api, kube } = server
const timeout = 300_000 * timeFactor
const patiently = { timeout, interval: 200 }

beforeAll(() => server.start(), timeout)
afterAll(() => server.stop())

const object = (apiVersion: string, kind: string, name: string, rest = '', annotations = ''): string =>
  `---\napiVersion: ${apiVersion}\nkind: ${kind}\nmetadata: { name: ${name}, annotations: { ${annotations} } }\n${rest}\n`
const page = (name: string, text = ''): string => object('v1', 'ConfigMap', name, `data: { text: "${text}" }`)
const pod = (container = ''): string => `containers: [{ name: main, image: "web:1", ${container} }]`
const fails = 'fails: "yes"'
const web = (container = '', spec = '', annotations = ''): string =>
  object(
    'apps/v1',
    'Deployment',
    'web',
    `spec: { selector: { matchLabels: { a: b } }, template: { metadata: { labels: { a: b } }, spec: { ${pod(container)} } }, ${spec} }`,
    annotations,
  )
const broken = web('args: [broken]', '', fails)
const job = (name: string, annotations: string, container = ''): string =>
  object(
    'batch/v1',
    'Job',
    name,
    `spec: { template: { spec: { restartPolicy: Never, ${pod(container)} } } }`,
    annotations,
  )
const claim = (name: string, annotations = '', mode = 'ReadWriteOnce'): string =>
  object(
    'v1',
    'PersistentVolumeClaim',
    name,
    `spec: { accessModes: [${mode}], resources: { requests: { storage: 1Mi } } }`,
    annotations,
  )
const crd = (group: string, field: string, more = ''): string =>
  object(
    'apiextensions.k8s.io/v1',
    'CustomResourceDefinition',
    `tills.${group}`,
    `spec: { group: ${group}, scope: Namespaced, names: { kind: Till, plural: tills }, versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, properties: { ${field}: { type: string }, status: { type: object, x-kubernetes-preserve-unknown-fields: true } } } } }${more}] }`,
  )

/** An application with one part, in a namespace of its name. */
class App extends AppSite {
  readonly name: string
  readonly directory = mkdtempSync(join(server.root, 'app-'))
  #builds = 0

  constructor(name: string) {
    super(server)
    this.name = name
  }

  write(path: string, text: string): string {
    const file = join(this.directory, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, text)
    return file
  }

  chart(template: string): string {
    this.write('web/templates/all.yaml', template)
    return dirname(this.write('web/Chart.yaml', '{ apiVersion: v2, name: web, version: 1.0.0 }'))
  }

  /** One with an object that `fails` gets a short timeout. */
  release(
    text: string,
    { part = {}, isChart = false, ...more }: Record<string, unknown> = {},
  ): Promise<AppRelease> {
    const source = isChart ? { chart: this.chart(text) } : { manifests: this.write('web.yaml', text) }
    const seconds = (text.includes(fails) ? 2 : 60) * timeFactor
    const parts = [{ name: 'web', ...source, ...(part as object) }]
    const file = {
      name: this.name,
      version: `${++this.#builds}`,
      settle: '0s',
      timeout: `${seconds}s`,
      parts,
      ...more,
    }
    return this.build(this.write('app.yaml', JSON.stringify(file)))
  }

  /** Returns the message of a failure, or `running`. */
  async run(text: string, more?: Record<string, unknown>): Promise<string> {
    const { message, step } = await this.apply(await this.release(text, more))
    return message || step
  }

  kubectl(words: string): Promise<string> {
    return server.run('kubectl', '-n', this.name, ...words.split(' '))
  }

  async names(resource: string): Promise<readonly string[]> {
    const group = resource === 'jobs' ? 'apis/batch' : 'api'
    return (await api.list<KubeObject>(`/${group}/v1/namespaces/${this.name}/${resource}`)).map(
      ({ metadata }) => metadata.name,
    )
  }

  get web(): Promise<string> {
    return api.find({ path: `/apis/apps/v1/namespaces/${this.name}/deployments/web` }).then(JSON.stringify)
  }

  installWithHelm(template: string): Promise<string> {
    return server.run(
      'helm',
      'install',
      'web',
      this.chart(template),
      '-n',
      this.name,
      '--create-namespace',
      '--wait',
      `--timeout=${5 * timeFactor}s`,
    )
  }
}

describe.concurrent('a release', { timeout }, () => {
  it('keeps claims and all their owners through a failed upgrade, its rollback and a removal', async () => {
    const app = new App('claims')
    expect(await app.run(page('page', '{{ x }}') + page('owner') + page('other') + web())).toBe('running')
    const owned = (name: string): object[] => [{ apiVersion: 'v1', kind: 'ConfigMap', name, uid: '1' }]
    const create = (resource: string, body: object): Promise<unknown> =>
      api.send({ path: `/api/v1/namespaces/claims/${resource}`, method: 'POST', body })
    await create('configmaps', { metadata: { name: 'set', ownerReferences: owned('owner') } })
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } }
    await create('persistentvolumeclaims', {
      metadata: { name: 'owned', ownerReferences: owned('set') },
      spec,
    })
    expect(await app.diff(await app.release(page('page', '{{ x }}') + web()))).toEqual([
      'keep ConfigMap owner',
      'prune ConfigMap other',
    ])
    expect(await app.run(claim('data') + broken)).toMatch(/Deployment.*web.*Rolled back to 1\.$/)
    expect((await app.remove()).step).toBe('removed')
    expect([await app.names('persistentvolumeclaims'), await app.names('configmaps'), await app.web]).toEqual(
      [['data', 'owned'], ['owner', 'set'], undefined],
    )
  })

  it("takes over Helm's release only when told, goes back to it, and keeps its namespace", async () => {
    const app = new App('takeover')
    const base = object('v1', 'Namespace', 'takeover')
    // It serves, although Helm has given up waiting for a claim.
    await expect(
      app.installWithHelm(base + claim('data') + claim('slow', fails) + web('args: [serving]')),
    ).rejects.toThrow(/slow/)
    expect(await app.run(base + web(), { isChart: true })).toMatch(/adopt: true.*Nothing was changed/)
    expect(await app.run(base + broken, { adopt: true })).toMatch(/Rolled back to what ran before\.$/)
    expect([await app.web, app.record!.installed]).toEqual([expect.stringContaining('serving'), []])
    const next = await app.release(base + web(), { isChart: true, adopt: true })
    expect(await app.diff(next)).toEqual([
      expect.stringMatching(/^change Deployment web.*serving -> \(none\)/),
      'keep PersistentVolumeClaim data',
      'keep PersistentVolumeClaim slow',
    ])
    expect((await app.apply(next)).notes).toEqual([
      expect.stringContaining('helm rollback web 3 -n takeover'),
    ])
    expect(await app.kubectl('get namespace takeover')).toContain('Active')
    expect(await app.names('persistentvolumeclaims')).toEqual(['data', 'slow'])
  })

  it("gives kubectl's objects back if their takeover fails", async () => {
    const app = new App('adopted')
    await app.kubectl(
      `apply -f ${app.write('old.yaml', object('v1', 'Namespace', 'adopted') + web('args: [serving]'))}`,
    )
    expect(await app.run(job('first', fails))).toMatch(/no version to roll back to/)
    expect(await app.run(web())).toMatch(/Deployment web already.*adopt: true/)
    expect(await app.run(broken + page('new'), { adopt: true })).toMatch(/Rolled back to what ran before\.$/)
    expect(await app.web).toContain('serving')
    expect([await app.names('configmaps'), await app.names('secrets')]).toEqual([[], []])
  })

  it('is installed with its hooks after a failed installation, whose other objects go', async () => {
    const app = new App('hooks')
    const hooks =
      job('schema', 'helm.sh/hook: post-install') +
      claim('early', 'helm.sh/hook: pre-install') +
      object('v1', 'Secret', 'db', '', 'helm.sh/hook: pre-install')
    expect(await app.run(broken + page('first') + hooks)).toMatch(/`wait: false`.*no version to roll back to/)
    const uid = (): Promise<string> => app.kubectl('get pvc/early secret/db -o jsonpath={..metadata.uid}')
    const before = await uid()
    expect(await app.run(web() + hooks)).toBe('running')
    expect([await app.names('jobs'), await app.names('configmaps'), await uid()]).toEqual([
      ['schema'],
      [],
      before,
    ])
  })

  it('goes back by hand without its migration, and with its CRD', async () => {
    const app = new App('back')
    const version = (field: string, more = ''): string =>
      crd('back.example.com', field) +
      page('page', field) +
      job('migrate', `helm.sh/hook: pre-upgrade, ${more}`)
    const fields = (): Promise<string> => app.kubectl('get crd tills.back.example.com -o jsonpath={.spec}')
    await app.run(version('printer', fails), { timeout: `${60 * timeFactor}s` })
    expect(await app.diff(await app.release(version('device')))).toContainEqual(
      expect.stringMatching(/^change CustomResourceDefinition.*device/),
    )
    expect(await app.run(version('device') + broken)).toMatch(/Rolled back to 1/)
    expect(await fields()).toContain('printer')
    expect(await app.run(version('device'))).toBe('running')
    expect(await app.rollBack()).toMatchObject({ step: 'running', running: { version: '1' } })
    expect([await fields(), await app.kubectl('get cm page -o jsonpath={.data.text}')]).toEqual([
      expect.stringContaining('printer'),
      'printer',
    ])
  })

  it('fails once, whatever the words in a status or however fast a hook fails', async () => {
    const app = new App('once')
    const till = (rest = ''): string =>
      crd('once.example.com', 'a') + object('once.example.com/v1', 'Till', 'front', rest, rest && fails)
    expect(await app.run(till())).toBe('running')
    const down = 'status: { conditions: [{ type: Ready, status: "False", message: "connection refused" }] }'
    expect(await app.run(till(down))).toMatch(/Rolled back to 1/)
    expect(
      await app.run(till() + job('migrate', `helm.sh/hook: pre-upgrade, ${fails}`), { timeout: '10m' }),
    ).toMatch(/migrate.*Rolled back to 1/)
    expect([app.retries, (await app.names('secrets')).length]).toEqual([[], 5])
  })

  it("has a diff that knows the cluster's kinds, its Secrets and edits with kubectl", async () => {
    const app = new App('truth')
    const release = await app.release(
      `{{ $old := lookup "v1" "Secret" .Release.Namespace "db" }}
${object('v1', 'Secret', 'db', 'data: { password: "{{ if $old }}{{ $old.data.password }}{{ else }}{{ randAlphaNum 12 | b64enc }}{{ end }}" }')}
{{ if .Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget" }}\n${page('gated')}{{ end }}\n${web('', 'replicas: 1')}`,
      { isChart: true },
    )
    await app.apply(release)
    expect([await app.diff(release), await app.names('configmaps')]).toEqual([[], ['gated']])
    await app.kubectl('set env deploy/web PAYMENTS=sandbox')
    await app.kubectl('scale deploy/web --replicas=2')
    expect(await app.diff(release)).toEqual([
      expect.stringMatching(/^change Deployment web; spec.replicas: 2 -> 1; \S+env\[PAYMENTS\]: stays[^;]*$/),
    ])
    expect((await app.apply(release)).notes).toEqual([
      expect.stringMatching(/stay: \S+PAYMENTS\] of Deployment web\.$/),
    ])
  })

  it('gets through where kubectl does, and with a claim that no pod mounts', async () => {
    const app = new App('through')
    expect(await app.run(web())).toBe('running')
    expect(await app.run(web('', 'strategy: { type: Recreate }'))).toBe('running')
    const twice = web('env: [{ name: TZ, value: a }, { name: TZ, value: b }]')
    expect(await app.run(twice + claim('nightly', fails), { timeout: `${60 * timeFactor}s` })).toBe('running')
    expect((await app.rollBack()).step).toBe('running')
    expect(await app.web).toContain('Recreate')
    await app.kubectl('rollout restart deploy/web')
    await app.kubectl('rollout pause deploy/web')
    expect((await app.diff(await app.release(web()))).join().match(/\S+: stays/g)).toEqual([
      'spec.paused: stays',
    ])
    expect(await app.run(broken)).toMatch(/did not stay ready/)
    expect(await app.run(web('', 'paused: true', fails))).toBe('running')
  })

  it('keeps a Job that deletes itself until its result is seen', async () => {
    const [app, slowly] = [new App('brief'), { timeout: `${60 * timeFactor}s` }]
    const brief = (name: string, annotations = ''): string =>
      job(name, annotations).replace('spec: {', '$& ttlSecondsAfterFinished: 0,')
    const ttl = async (name: string): Promise<number> =>
      Number(await app.kubectl(`get job ${name} -o jsonpath={.spec.ttlSecondsAfterFinished}`))
    expect([await app.run(brief('first', fails), slowly), await ttl('first')]).toEqual([
      expect.stringMatching(/Job.*first.*Failed/),
      0,
    ])
    const outcome = app.run(brief('load') + broken, slowly)
    await vi.waitUntil(async () => (await app.names('jobs')).includes('load') && app.web, patiently)
    expect(await ttl('load')).toBeGreaterThan(60 * timeFactor)
    await app.kubectl('annotate deploy/web fails-')
    expect([await outcome, await ttl('load')]).toEqual(['running', 0])
  })

  it('is refused before anything changes, with the option that lets it through', async () => {
    const app = new App('options')
    const first = job('load', '') + claim('data')
    await app.run(first)
    const refusals = [
      [first + web('ports: [{ containerPort: 0 }]'), /Deployment web.*containerPort.*`validate: false`/],
      [job('load', '') + claim('data', '', 'ReadWriteMany'), /PersistentVolumeClaim data.*could delete data/],
      [first + object('none.example.com/v1', 'Till', 'a'), /no matches for kind "Till"/],
      [first + web('replica: 1'), /unknown field.*`server_side: false`/, { server_side: false }],
      [job('load', '', 'args: [next]'), /Job load.*`force: true`/, { force: true }],
    ] as const
    for (const [text, cause, part] of refusals) {
      expect(await app.run(text)).toMatch(new RegExp(`${cause.source}.*Nothing was changed`))
      if (part) expect(await app.run(text, { part })).toBe('running')
    }
  })

  it('goes back without deleting a custom resource that cannot', async () => {
    const app = new App('grown')
    const rule = 'size: { type: integer, x-kubernetes-validations: [{ rule: self >= oldSelf }] }, a'
    const kind = crd('grown.example.com', rule).replace('---\n', '---\n# Source: web/templates/crd.yaml\n')
    const till = (size: number): string => kind + object('grown.example.com/v1', 'Till', 'a', `size: ${size}`)
    expect(await app.run(till(1))).toBe('running')
    expect(await app.run(till(2) + broken)).toMatch(/Rolled back to 1/)
    expect([
      await app.kubectl('get tills.grown.example.com a -o jsonpath={.size}'),
      app.record!.notes,
    ]).toEqual(['2', [expect.stringMatching(/^Till a cannot go back/)]])
  })

  it('goes on, and back, after the cluster has removed an API that it used', async () => {
    const [app, group] = [new App('removed'), 'removed.example.com']
    const beta =
      ', { name: v1beta1, served: true, storage: false, schema: { openAPIV3Schema: { type: object, properties: { a: { type: string } } } } }'
    const serve = (text: string): Promise<string> => app.kubectl(`apply -f ${app.write('crd.yaml', text)}`)
    const till = (version: string, name: string, text = 'old', annotations = ''): string =>
      object(`${group}/${version}`, 'Till', name, `a: ${text}`, annotations)
    const left = (): Promise<string> =>
      app.kubectl(`get tills.${group} -o jsonpath={..metadata.name}/{.items[*].a}`)
    await serve(crd(group, 'a', beta) + crd(`other.${group}`, 'a'))
    const hook = till(
      'v1beta1',
      'hook',
      'old',
      'helm.sh/hook: pre-rollback, helm.sh/hook-delete-policy: hook-succeeded',
    )
    const first = ['a', 'b', 'db'].map((name) => till('v1beta1', name)).join('') + hook
    expect(await app.run(first + object(`other.${group}/v1`, 'Till', 'c'))).toBe('running')
    const owner = `ownerReferences: [{ apiVersion: ${group}/v1beta1, kind: Till, name: db, uid: "1" }], annotations`
    await serve(claim('data').replace('annotations', owner) + crd(group, 'a'))
    await app.kubectl(`delete crd tills.other.${group}`)
    const next = `{{ if .Capabilities.APIVersions.Has "${group}/v1" }}\n${till('v1', 'a', 'new')}{{ end }}`
    const release = await app.release(next, { isChart: true })
    expect(await app.diff(release)).toEqual(['change Till a; a: old -> new', 'prune Till b', 'keep Till db'])
    expect([(await app.apply(release)).step, await left()]).toEqual(['running', 'a db/new old'])
    expect([(await app.rollBack()).step, await left()]).toEqual(['running', 'a b db/old old old'])
  })

  it('leaves the CRD of another Helm release alone, unless it adopts it', async () => {
    const app = new App('shared')
    await server.run('helm', 'install', 'crds', app.chart(crd('shared.example.com', 'theirs')))
    const fields = (): Promise<string> => app.kubectl('get crd tills.shared.example.com -o jsonpath={.spec}')
    expect(await app.run(crd('shared.example.com', 'ours') + page('a'))).toBe('running')
    expect([await fields(), app.record!.notes]).toEqual([
      expect.stringContaining('theirs'),
      [expect.stringContaining('`adopt: true`')],
    ])
    await app.run(crd('shared.example.com', 'ours') + page('a'), { adopt: true })
    expect(await fields()).toContain('ours')
  })

  it('is not built with broken values, and the error names their file', async () => {
    const app = new App('values')
    app.write('broken.yaml', 'replicas: - 1')
    await expect(
      app.release(page('a'), { isChart: true, part: { values: ['broken.yaml'] } }),
    ).rejects.toThrow(/broken\.yaml: .*YAML/)
  })

  it("keeps the values of somebody's Secret that it replaces", async () => {
    const [app, workloads] = [new App('replaced'), new KubeWorkloads(api)]
    await app.kubectl('create namespace replaced')
    await app.kubectl('create secret generic db --from-literal=password=old')
    const data = async (): Promise<unknown> =>
      JSON.parse(await app.kubectl('get secret db -o jsonpath={.data}'))
    await workloads.secrets.write('replaced', { db: { data: { extra: btoa('1') } } })
    for (const password of ['new', 'newer'])
      await workloads.secrets.write('replaced', { db: { data: { password: btoa(password) } } })
    await workloads.secrets.restore('replaced', ['db'])
    expect(await data()).toEqual({ password: btoa('old') })
    await workloads.secrets.write('replaced', {
      db: { data: { password: btoa('new'), extra: btoa('1') } },
      own: { data: { a: '' } },
    })
    await workloads.secrets.delete('replaced', ['db', 'own'])
    expect([await data(), await app.names('secrets')]).toEqual([
      { password: btoa('old') },
      ['db', 'db-before-muster'],
    ])
    await app.kubectl('patch secret db -p {"stringData":{"password":"latest"}}')
    await workloads.secrets.write('replaced', { db: { data: { extra: btoa('1') } } })
    await workloads.secrets.delete('replaced', ['db'])
    expect(await data()).toEqual({ password: btoa('latest') })
  })

  it("gives a Secret its labels and its type, but changes no type of somebody else's", async () => {
    const [app, { secrets }] = [new App('typed'), new KubeWorkloads(api)]
    const [type, data] = ['kubernetes.io/basic-auth', { username: btoa('shop') }]
    const shown = (name: string): Promise<string> =>
      app.kubectl(`get secret ${name} -o jsonpath={.type}{.metadata.labels}`)
    await expect(secrets.check('typed', { db: { data: {}, type } })).rejects.toThrow(/username.*Required/)
    await secrets.write('typed', { db: { data } })
    await expect(secrets.check('typed', { db: { data: {}, type } })).rejects.toThrow(/username.*Required/)
    await secrets.check('typed', { db: { data, type } })
    expect(await shown('db')).toBe('Opaque')
    await secrets.write('typed', { db: { data, type, labels: { reload: 'yes' } } })
    expect(await shown('db')).toBe(`${type}{"reload":"yes"}`)
    await app.kubectl('label secret db by=hand')
    await secrets.write('typed', { db: { data } })
    await app.kubectl('create secret generic other --type=example.com/own --from-literal=a=b')
    await expect(secrets.check('typed', { other: { data, type } })).rejects.toThrow(/immutable/)
    await secrets.write('typed', { other: { data } })
    expect([await shown('db'), await shown('other')]).toEqual(['Opaque{"by":"hand"}', 'example.com/own'])
  })

  it('goes on after Helm was killed', async () => {
    const app = new App('killed')
    app.program = join(app.directory, 'mortal')
    writeFileSync(app.program, `#!/bin/sh\necho $$ >"$0.pid"\nexec ${server.programs.helm} "$@"`, {
      mode: 0o700,
    })
    const outcome = app.run(broken, { timeout: `${60 * timeFactor}s` })
    await vi.waitUntil(() => app.web, patiently)
    process.kill(Number(readFileSync(`${app.program}.pid`, 'utf8')), 'SIGKILL')
    await vi.waitUntil(async () => (await app.names('secrets')).length === 2, patiently)
    await app.kubectl('annotate deploy/web fails-')
    expect([await outcome, app.retries.length]).toEqual(['running', 1])
  })

  it('sends any text as kubectl does, in any style of YAML', async () => {
    const app = new App('text')
    const units = [
      ...Array.from(' \t\n\r\\"\'#:-{}|>%aé😀\u0085\u2028\u007F\u0001'),
      '---',
      '\n\n',
      '{{',
      '\n ',
      'null',
      '0755',
    ]
    const seed = Number(process.env['MUSTER_TEST_SEED'] ?? Date.now())
    const texts = fc.sample(fc.string({ unit: fc.constantFrom(...units), maxLength: 12 }), {
      seed,
      numRuns: 40,
    })
    const styles = ['BLOCK_LITERAL', 'BLOCK_FOLDED', 'QUOTE_SINGLE', 'QUOTE_DOUBLE'] as const
    const documents = texts.map((text, at) => {
      // The Secrets are edited, since the part has a claim.
      const [kind, key] = at % 8 < 4 ? ['ConfigMap', 'data'] : ['Secret', 'stringData']
      const fields = { apiVersion: 'v1', kind, metadata: { name: `t${at}` }, [key]: { text } }
      const isPlain = /^[\n -~é😀]*$/u.test(text) && !/^\s/.test(text)
      return `---\n${isPlain ? stringify(fields, { defaultStringType: styles[at % 4]!, defaultKeyType: 'PLAIN' }) : jsonOf(fields)}`
    })
    const odd = [
      "data:\n  text: 'The till is off.\n\n    '",
      'data:\n  text: >\n    backup \\\n      --all',
      'data:\n  text: |+\n    last\n\n',
      'data: { a: b,\nc: d }',
      'data: { text: <no value> }',
    ].map((rest, at) => object('v1', 'ConfigMap', `odd${at}`, rest))
    const all = [...odd, ...documents, claim('data')].join('')
    expect(await app.run(all)).toBe('running')
    await server.run('kubectl', 'create', 'namespace', 'plain')
    await server.run('kubectl', 'create', '-n', 'plain', '-f', app.write('plain.yaml', all))
    const dataIn = async (namespace: string): Promise<unknown> => {
      const lists = ['configmaps', 'secrets'].map((each) =>
        api.list<KubeObject & { data: object }>(`/api/v1/namespaces/${namespace}/${each}`),
      )
      return (await Promise.all(lists))
        .flat()
        .flatMap(({ metadata: { name }, data }) => (name.startsWith('sh.helm') ? [] : [{ name, data }]))
    }
    expect(await dataIn('text'), `seed ${seed}`).toEqual(await dataIn('plain'))
  })
})

it.each(['shop', 'till'])(
  'installs, upgrades and rolls back %s as plain Helm or kubectl does',
  { timeout },
  async (name) => {
    expect(await compareWithPlain(server, join(import.meta.dirname, 'compared', name))).toMatchObject({
      differences: [],
    })
  },
)

it('lets only one server write a record or take the Lease', async () => {
  const [ledger, record] = [new KubeLedger(api), { name: 'shop', serial: 1 } as AppRecord]
  const first = await ledger.write(record, '')
  const version = await ledger.write({ ...record, serial: 2 }, first)
  for (const stale of ['', first])
    await expect(ledger.write(record, stale)).rejects.toMatchObject({ code: 'ERR_NOT_READY' })
  expect(await ledger.list()).toEqual([{ value: { ...record, serial: 2 }, version }])
  const taken = await ledger.writeLease('a', '')
  const freed = await ledger.writeLease('', taken)
  await expect(ledger.writeLease('b', taken)).rejects.toThrow(/modified/)
  expect(await ledger.readLease()).toEqual({ value: '', version: freed })
})

it("shows muster on a Node, beside the kubelet's conditions", async () => {
  const status = new NodeStatus(kube)
  const condition = (type: string) => ({ type, status: 'True', reason: 'Fine', message: '' })
  await api.send({
    path: '/api/v1/nodes',
    method: 'POST',
    body: { metadata: { name: 'n' }, status: { conditions: [condition('Ready')] } },
  })
  await status.publish('n', { 'muster/version': '1' }, [condition('BackedUp'), condition('RolledOut')])
  await status.publish('n', {}, [condition('BackedUp')])
  await status.markUnknown('n')
  await status.record('n', {
    id: '1',
    reason: 'AppFailed',
    message: 'text',
    isWarning: true,
    timeMs: Date.now(),
  })
  await new KubeWorkloads(api).setTaint('n', true)
  const node = await api.send<KubeObject>({ path: '/api/v1/nodes/n' })
  expect(node.status?.conditions?.map((each) => `${each.type} ${each.status}`).toSorted()).toEqual([
    'MusterBackedUp Unknown',
    'Ready True',
  ])
  expect(await server.run('kubectl', 'describe', 'node')).toMatch(
    /muster\/version=1.*muster\/awaiting-images.*Warning +AppFailed/s,
  )
})

it('a watched read is reused until another client changes its object', { timeout }, async () => {
  const read = () => kube.watched.ask('server', { path: '/api/v1/namespaces/default/configmaps/watched' })
  const isReused = async () => (await read()) === (await read())
  await expect.poll(isReused, patiently).toBe(true)
  for (const [verb, status] of [
    ['create', 200],
    ['delete', 404],
  ] as const) {
    await server.run('kubectl', verb, 'configmap', 'watched')
    await expect.poll(read, { timeout: 20_000 * timeFactor }).toMatchObject({ status })
    await expect.poll(isReused, patiently).toBe(true)
  }
})
