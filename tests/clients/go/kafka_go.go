// kafka-go's Reader on compacted topics. It loops for ever or panics if it gets a batch without records.
package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	compactedRounds = 12
	// After so many rounds, only the common keys are written.
	roundsWithRareKeys = 3
)

func runKafkaGo() {
	plain := []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.Lz4Compression())}
	idempotent := []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}

	// Both topics are filled first, so that one round of the cleaner compacts them.
	topics := map[string][]kgo.Opt{run + "-compressed": plain, run + "-idempotent": idempotent}
	check("fills two compacted topics", func(ctx context.Context) error {
		for topic, options := range topics {
			if err := fillCompacted(ctx, topic, options); err != nil {
				return err
			}
		}
		return nil
	})

	check("reads compacted lz4 batches from every offset", readsCompacted(run+"-compressed"))
	check("reads the compacted batches of an idempotent producer from every offset", readsCompacted(run+"-idempotent"))
}

// Returns the keys of one batch. Compaction leaves a rare key at its beginning, or nothing.
func keysOfRound(round int) []string {
	keys := []string{"a", "b", "c"}
	if round < roundsWithRareKeys {
		return append([]string{fmt.Sprint("rare-", round)}, keys...)
	}
	return keys
}

// Writes a batch in each round, and two of them to a segment.
func fillCompacted(ctx context.Context, topic string, options []kgo.Opt) error {
	configs := map[string]*string{
		"cleanup.policy":            stringPointer("compact"),
		"segment.ms":                stringPointer("1000"),
		"min.cleanable.dirty.ratio": stringPointer("0"),
	}
	if err := create(ctx, topic, 1, configs); err != nil {
		return err
	}

	producer, err := client(append(options, kgo.ProducerLinger(20*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer producer.Close()

	began := time.Now().Add(-time.Minute)
	for round := range compactedRounds {
		var batch []*kgo.Record
		for _, key := range keysOfRound(round) {
			// The last round has a segment of its own.
			at := began.Add(time.Duration((round+1)/2) * 2 * time.Second)
			value := []byte(strings.Repeat("x", 200))
			batch = append(batch, &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: at})
		}
		if err := producer.ProduceSync(ctx, batch...).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

func stringPointer(text string) *string {
	return &text
}

// Returns the offsets that are left: those of the rare keys, the last compacted round, and the active segment.
func compactedOffsets() []int64 {
	var offsets []int64
	next := int64(0)
	for round := range compactedRounds {
		for _, key := range keysOfRound(round) {
			if strings.HasPrefix(key, "rare") || round >= compactedRounds-2 {
				offsets = append(offsets, next)
			}
			next++
		}
	}
	return offsets
}

func readsCompacted(topic string) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		all := compactedOffsets()
		last := all[len(all)-1]
		isCompacted := func() bool {
			found, _ := readOffsets(ctx, topic, 0, last, 1<<20)
			return len(found) <= len(all)
		}
		if err := until("the topic is compacted", 60, isCompacted); err != nil {
			return err
		}

		// With the smaller size, each fetch returns a single batch.
		for _, maxBytes := range []int{1, 1 << 20} {
			for from := range last + 1 {
				first, _ := slices.BinarySearch(all, from)
				found, err := readOffsets(ctx, topic, from, last, maxBytes)
				if err != nil || !slices.Equal(found, all[first:]) {
					return fmt.Errorf("from offset %d with %d bytes: %v instead of %v (%v)", from, maxBytes, found, all[first:], err)
				}
			}
		}
		return nil
	}
}

// Returns the offsets of the records that a Reader returns from one offset up to another.
func readOffsets(ctx context.Context, topic string, from, last int64, maxBytes int) ([]int64, error) {
	config := kafka.ReaderConfig{Brokers: strings.Split(broker, ","), Topic: topic, MaxBytes: maxBytes, MaxWait: time.Second}
	reader := kafka.NewReader(config)
	// Closing waits for the fetch at the end of the log.
	defer func() { go reader.Close() }()
	if err := reader.SetOffset(from); err != nil {
		return nil, err
	}

	var found []int64
	for !slices.Contains(found, last) {
		message, err := reader.ReadMessage(ctx)
		if err != nil {
			return found, err
		}
		if slices.Contains(found, message.Offset) {
			return found, fmt.Errorf("offset %d is read again", message.Offset)
		}
		found = append(found, message.Offset)
	}
	return found, nil
}
