// For test_go_redis.py, which fills in the examples of the page. Goroutines count, and print each reply, until the file in the argument exists.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// DECLARATIONS

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	// STATEMENTS
	check(err)
	fmt.Println("version", redis.Version(), "visits", visits)
	var counters sync.WaitGroup
	for range 6 {
		counters.Add(1)
		go func() {
			defer counters.Done()
			once := Once{Client: client}
			for _, err := os.Stat(os.Args[1]); err != nil; _, err = os.Stat(os.Args[1]) {
				count, err := once.Do(context.Background(), "INCR", "counter")
				check(err)
				fmt.Println("counted", count)
			}
		}()
	}
	counters.Wait()
}
