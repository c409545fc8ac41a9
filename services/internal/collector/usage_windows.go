package collector

import (
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// processorTime returns the CPU time used since the process started.
func processorTime() (user, system time.Duration) {
	var created, exited, inKernel, inUser windows.Filetime
	if windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &inKernel, &inUser) != nil {
		return 0, 0 // unreachable: a process may always query itself
	}
	return duration(inUser), duration(inKernel)
}

// duration converts a count of 100 ns. Filetime.Nanoseconds would treat it as a date.
func duration(t windows.Filetime) time.Duration {
	return time.Duration(int64(t.HighDateTime)<<32|int64(t.LowDateTime)) * 100 * time.Nanosecond
}

// memoryCounters is PROCESS_MEMORY_COUNTERS, which package windows does not define.
type memoryCounters struct {
	_          [2]uint32 // cb, PageFaultCount
	_          uintptr   // PeakWorkingSetSize
	workingSet uintptr
	_          [6]uintptr // usage of the pools and the page file
}

// residentSet returns the size of the process's working set in bytes.
func residentSet() (int64, bool) {
	query := windows.NewLazySystemDLL("kernel32.dll").NewProc("K32GetProcessMemoryInfo")
	var c memoryCounters
	ok, _, _ := query.Call(uintptr(windows.CurrentProcess()), uintptr(unsafe.Pointer(&c)), unsafe.Sizeof(c))
	return int64(c.workingSet), ok != 0
}
