// The calls of franz-go and Sarama for run.py: calls franz-go|sarama BROKERS GROUP.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const pause = 10 * time.Millisecond

func main() {
	clients := map[string]func(brokers []string, group string){"franz-go": runFranz, "sarama": runSarama}

	clients[os.Args[1]](strings.Split(os.Args[2], ","), os.Args[3])
}

func repeat(kind string, call func() error) {
	for {
		beganMs := time.Now().UnixMilli()
		if err := call(); err != nil {
			log.Println(kind, err)
		} else {
			report(kind, beganMs)
		}

		time.Sleep(pause)
	}
}

func reportRecord(value []byte) {
	report("consume", must(strconv.ParseInt(string(value), 10, 64)))
}

func report(kind string, beganMs int64) {
	fmt.Println(kind, beganMs, time.Now().UnixMilli())
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
