module github.com/queenmq/queen/deploy/dist

go 1.26.0
