// kafkajs reads transactions. Unlike other clients, it shows markers to applications that look at whole batches.
'use strict'
const assert = require('assert')
const { Kafka, Partitioners, logLevel } = require('kafkajs')
const { check, finish, until } = require('./checks')

const TOPIC = 'kafkajs-transactions-' + require('crypto').randomBytes(4).toString('hex')
const kafka = new Kafka({
  brokers: [process.env.BOOTSTRAP],
  logLevel: logLevel.NOTHING,
  retry: { initialRetryTime: 50, retries: 12 },
})

async function write() {
  const admin = kafka.admin()
  await admin.connect()
  await admin.createTopics({ waitForLeaders: true, topics: [{ topic: TOPIC, numPartitions: 1, replicationFactor: 1 }] })
  await admin.disconnect()

  const producer = kafka.producer({
    transactionalId: TOPIC, maxInFlightRequests: 1, createPartitioner: Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  for (const [value, end] of [['first', 'commit'], ['aborted', 'abort'], ['last', 'commit']]) {
    const transaction = await producer.transaction()
    await transaction.send({ topic: TOPIC, messages: [{ value }] })
    await transaction[end]()
  }
  await producer.disconnect()
}

async function read() {
  const consumer = kafka.consumer({ groupId: TOPIC, maxWaitTimeInMs: 100 })
  const values = []
  const markers = []

  await consumer.connect()
  await consumer.subscribe({ topic: TOPIC, fromBeginning: true })
  await consumer.run({
    eachBatch: async ({ batch }) => {
      values.push(...batch.messages.map((message) => String(message.value)))
      markers.push(...batch.rawMessages.filter((message) => message.isControlRecord))
    },
  })
  await until('the last record', 30, () => values.includes('last'))
  await consumer.disconnect()

  assert.deepStrictEqual(values, ['first', 'last'])
  assert.deepStrictEqual(markers.slice(0, 2).map((marker) => marker.headers), [{}, {}])
}

async function main() {
  await check('commits, aborts and commits a transaction', write)
  await check('reads the committed records, and markers without headers', read)
  finish()
}

main()
