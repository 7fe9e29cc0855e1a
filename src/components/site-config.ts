export * from '../site-config/site-config.ts'
