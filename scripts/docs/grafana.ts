interface Panel {
  readonly title: string
  /** `$job` is the scrape job of the site. */
  readonly expr: string
  readonly legend?: string
  readonly unit?: string
  /** A number is red from this value on. */
  readonly redFrom?: number
}

const job = 'job="$job"'

const numbers: readonly Panel[] = [
  { title: 'Ready nodes', expr: `sum(muster_ready{${job}})` },
  { title: 'Agents down', expr: `count(up{${job}}) - sum(up{${job}})`, redFrom: 1 },
  { title: 'Voters online', expr: `max(muster_voters_alive{${job}})` },
  { title: 'Plan', expr: `max(muster_plan_generation{${job}})` },
  { title: 'Pending machines', expr: `max(muster_pending_nodes{${job}})` },
  {
    title: 'Age of the newest backup',
    expr: `time() - max(muster_backup_last_success_timestamp_seconds{${job}})`,
    unit: 's',
    redFrom: 10_800,
  },
]

const graphs: readonly Panel[] = [
  {
    title: 'False conditions',
    expr: `sum by (type) (muster_condition{${job},status="false"}) > 0`,
    legend: '{{type}}',
  },
  {
    title: 'Events in 5 minutes',
    expr: `sum by (code) (increase(muster_events_total{${job}}[5m])) > 0`,
    legend: '{{code}}',
  },
  { title: 'Paths between nodes', expr: `sum by (kind) (muster_paths{${job}})`, legend: '{{kind}}' },
  {
    title: 'Versions',
    expr: `count by (version, image) (muster_build_info{${job}})`,
    legend: '{{version}} {{image}}',
  },
  {
    title: 'Overlay traffic sent',
    expr: `rate(muster_overlay_sent_bytes_total{${job}}[5m])`,
    legend: '{{instance}}',
    unit: 'Bps',
  },
  {
    title: 'Overlay packets dropped',
    expr: `sum by (reason) (rate(muster_overlay_dropped_packets_total{${job}}[5m]))`,
    legend: '{{reason}}',
    unit: 'pps',
  },
  {
    title: 'Time until a certificate expires',
    expr: `min by (kind) (muster_certificate_expiry_timestamp_seconds{${job}}) - time()`,
    legend: '{{kind}}',
    unit: 's',
  },
  {
    title: 'Memory of the agents',
    expr: `process_resident_memory_bytes{${job}}`,
    legend: '{{instance}}',
    unit: 'bytes',
  },
]

/** docs/monitoring/grafana.json. */
export function grafanaDashboard(): string {
  const datasource = { type: 'prometheus', uid: '${datasource}' }
  const panel = (
    { title, expr, legend = '', unit = 'none', redFrom }: Panel,
    type: string,
    gridPos: object,
  ): object => {
    const steps = [
      { color: 'text', value: null },
      ...(redFrom === undefined ? [] : [{ color: 'red', value: redFrom }]),
    ]
    return {
      type,
      title,
      gridPos,
      datasource,
      fieldConfig: { defaults: { unit, thresholds: { mode: 'absolute', steps } }, overrides: [] },
      // A number must be the current one, not the last that there was.
      targets: [{ refId: 'A', expr, legendFormat: legend, instant: type === 'stat' }],
    }
  }
  const panels = [
    ...numbers.map((one, index) => panel(one, 'stat', { x: 4 * index, y: 0, w: 4, h: 4 })),
    ...graphs.map((one, index) =>
      panel(one, 'timeseries', { x: 12 * (index % 2), y: 4 + 8 * (index >> 1), w: 12, h: 8 }),
    ),
  ]
  const dashboard = {
    uid: 'muster',
    title: 'muster',
    schemaVersion: 39,
    time: { from: 'now-6h', to: 'now' },
    refresh: '30s',
    templating: {
      list: [
        { name: 'datasource', label: 'Data source', type: 'datasource', query: 'prometheus' },
        {
          name: 'job',
          label: 'Site',
          type: 'query',
          datasource,
          query: 'label_values(muster_build_info, job)',
          refresh: 2,
        },
      ],
    },
    panels: panels.map((one, index) => ({ id: index + 1, ...one })),
  }
  return `${JSON.stringify(dashboard, undefined, 2)}\n`
}
