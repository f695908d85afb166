package ordered

import (
	"errors"
	"runtime"
	"slices"
	"testing"
)

func TestOrderAndFirstError(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	var q Queue
	var used []int
	var err error
	second, failed := make(chan struct{}), errors.New("failed")
	asked := 0
	for ; err == nil; asked++ {
		i := asked
		err = q.Go(1, func() func() error {
			switch i { // the first job ends after the second has begun, so they must run at once
			case 0:
				<-second
			case 1:
				close(second)
			}
			return func() error {
				if used = append(used, i); i >= 3 {
					return failed
				}
				return nil
			}
		})
	}
	if err := q.Wait(errors.New("later")); !errors.Is(err, failed) || !slices.Equal(used, []int{0, 1, 2, 3}) {
		t.Errorf("used %v, and ended with %v", used, err)
	}
	if asked > 2*jobsPerCore+5 {
		t.Errorf("%d jobs were taken", asked)
	}
}

func TestLargeJobsRunAlone(t *testing.T) {
	var q Queue
	used := 0
	for i := range 5 {
		q.Go(1<<30, func() func() error { return func() error { used++; return nil } })
		if used != i {
			t.Errorf("%d of %d earlier results are used", used, i)
		}
	}
	if later := errors.New("later"); !errors.Is(q.Wait(later), later) || used != 5 {
		t.Errorf("%d results are used", used)
	}
}
