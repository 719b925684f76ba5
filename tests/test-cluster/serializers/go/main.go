// Writes an order in each language with franz-go's sr, and reads it with the schema that its id names.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

type money struct {
	Cents int `avro:"cents" json:"cents"`
}

type order struct {
	ID    int   `avro:"id" json:"id"`
	Price money `avro:"price" json:"price"`
}

// A language has two schemas. The order refers to the money by a name.
type language struct {
	kind               sr.SchemaType
	name, money, order string
	// Returns how orders are encoded, given the texts of both.
	options func(money, order string) []sr.EncodingOpt
}

var languages = []language{
	{
		sr.TypeAvro, "golang.Money",
		`{"type": "record", "name": "golang.Money", "fields": [{"name": "cents", "type": "int"}]}`,
		`{"type": "record", "name": "golang.Order", "fields": [{"name": "id", "type": "int"}, {"name": "price", "type": "Money"}]}`,
		avroOptions,
	},
	{
		sr.TypeJSON, "money.json",
		`{"properties": {"cents": {"type": "integer"}}}`,
		`{"properties": {"price": {"$ref": "money.json"}}}`,
		func(_, _ string) []sr.EncodingOpt {
			return []sr.EncodingOpt{sr.EncodeFn(json.Marshal), sr.DecodeFn(json.Unmarshal)}
		},
	},
	{
		sr.TypeProtobuf, "money.proto",
		`syntax = "proto3"; message Money { int32 cents = 1; }`,
		`syntax = "proto3"; import "money.proto"; message Unused {} message Order { int32 id = 1; Money price = 2; }`,
		protobufOptions,
	},
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect(found, wanted any) {
	if !reflect.DeepEqual(found, wanted) {
		log.Panicf("found %+v, wanted %+v", found, wanted)
	}
}

func avroOptions(money, order string) []sr.EncodingOpt {
	names := &avro.SchemaCache{}
	must(avro.ParseWithCache(money, "", names))
	schema := must(avro.ParseWithCache(order, "", names))

	return []sr.EncodingOpt{
		sr.EncodeFn(func(value any) ([]byte, error) { return avro.Marshal(schema, value) }),
		sr.DecodeFn(func(bytes []byte, value any) error { return avro.Unmarshal(schema, bytes, value) }),
	}
}

func protobufOptions(money, order string) []sr.EncodingOpt {
	sources := protocompile.SourceAccessorFromMap(map[string]string{"money.proto": money, "order.proto": order})
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: sources}}
	descriptor := must(compiler.Compile(context.Background(), "order.proto"))[0].Messages().ByName("Order")

	encode := func(value any) ([]byte, error) {
		message := dynamicpb.NewMessage(descriptor)
		expect(protojson.Unmarshal(must(json.Marshal(value)), message), nil)
		return proto.Marshal(message)
	}
	decode := func(bytes []byte, value any) error {
		message := dynamicpb.NewMessage(descriptor)
		expect(proto.Unmarshal(bytes, message), nil)
		return json.Unmarshal(must(protojson.Marshal(message)), value)
	}
	return []sr.EncodingOpt{sr.EncodeFn(encode), sr.DecodeFn(decode), sr.Index(descriptor.Index())}
}

func (it language) run(ctx context.Context, registry *sr.Client) {
	topic := "go-" + strings.ToLower(it.kind.String())
	price := must(registry.CreateSchema(ctx, topic+"-money", sr.Schema{Type: it.kind, Schema: it.money}))
	reference := sr.SchemaReference{Name: it.name, Subject: price.Subject, Version: price.Version}
	schema := sr.Schema{Type: it.kind, Schema: it.order, References: []sr.SchemaReference{reference}}
	created := must(registry.CreateSchema(ctx, topic+"-value", schema))

	brokers := kgo.SeedBrokers(strings.Split(os.Getenv("BOOTSTRAP"), ",")...)
	client := must(kgo.NewClient(brokers, kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics(topic)))
	defer client.Close()

	var writer, reader sr.Serde
	written := order{ID: 7000000, Price: money{Cents: 2500000}}
	writer.Register(created.ID, order{}, it.options(it.money, it.order)...)
	must(client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: writer.MustEncode(written)}).First())

	value := client.PollRecords(ctx, 1).Records()[0].Value
	id, _, err := reader.DecodeID(value)
	found := must(registry.SchemaByID(ctx, must(id, err)))
	referenced := must(registry.SchemaByVersion(ctx, found.References[0].Subject, found.References[0].Version))
	reader.Register(id, order{}, it.options(referenced.Schema.Schema, found.Schema)...)

	var read order
	expect(reader.Decode(value, &read), nil)
	expect(read, written)
	expect(must(registry.CheckCompatibility(ctx, topic+"-value", -1, schema)).Is, true)
	expect(must(registry.SchemaReferences(ctx, price.Subject, price.Version))[0].ID, id)
	fmt.Println("read back from", topic)
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	registry := must(sr.NewClient(sr.URLs(os.Getenv("REGISTRY"))))

	for _, it := range languages {
		it.run(ctx, registry)
	}
}
