package main

import (
	"errors"

	"github.com/IBM/sarama"
)

func runSarama(brokers []string, group string) {
	producer := must(sarama.NewSyncProducer(brokers, nil))
	go repeat("produce", func() error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "out", Value: sarama.StringEncoder("record")})
		return err
	})

	committer := must(sarama.NewClient(brokers, nil))
	go repeat("commit", func() error {
		err := commitWithSarama(committer, group)
		if err != nil {
			// Sarama keeps the coordinator until it is told otherwise.
			return errors.Join(err, committer.RefreshCoordinator(group))
		}
		return nil
	})

	client := must(sarama.NewClient(brokers, nil))
	go repeat("listOffsets", func() error {
		_, err := client.GetOffset("out", 0, sarama.OffsetNewest)
		return err
	})

	consumer := must(sarama.NewConsumer(brokers, nil))
	for record := range must(consumer.ConsumePartition("in", 0, sarama.OffsetNewest)).Messages() {
		reportRecord(record.Value)
	}
}

func commitWithSarama(client sarama.Client, group string) error {
	offsets := map[string]map[int32]sarama.OffsetAndMetadata{"out": {0: {Offset: 1, LeaderEpoch: -1}}}

	response, err := must(sarama.NewClusterAdminFromClient(client)).AlterConsumerGroupOffsets(group, offsets, nil)
	if err != nil {
		return err
	}
	if code := response.Errors["out"][0]; code != sarama.ErrNoError {
		return code
	}
	return nil
}
