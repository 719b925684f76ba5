package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func runFranz(brokers []string, group string) {
	ctx := context.Background()
	connect := func(options ...kgo.Opt) *kgo.Client {
		return must(kgo.NewClient(append(options, kgo.SeedBrokers(brokers...))...))
	}

	producer := connect()
	go repeat("produce", func() error {
		return producer.ProduceSync(ctx, &kgo.Record{Topic: "out", Value: []byte("record")}).FirstErr()
	})

	// Later versions of the request need the topic's id.
	byName := kversion.Stable()
	byName.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 9)

	committer := kadm.NewClient(connect(kgo.MaxVersions(byName)))
	go repeat("commit", func() error {
		return committer.CommitAllOffsets(ctx, group, kadm.OffsetsList{{Topic: "out", At: 1, LeaderEpoch: -1}}.Offsets())
	})

	admin := kadm.NewClient(connect())
	go repeat("listOffsets", func() error {
		listed, err := admin.ListEndOffsets(ctx, "out")
		if err != nil {
			return err
		}
		return listed.Error()
	})

	consumer := connect(kgo.ConsumeTopics("in"))
	for {
		consumer.PollFetches(ctx).EachRecord(func(record *kgo.Record) { reportRecord(record.Value) })
	}
}
